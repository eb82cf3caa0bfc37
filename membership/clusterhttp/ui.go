package clusterhttp

import (
	"bytes"
	"embed"
	"fmt"
	"html/template"
	"net/http"
	"slices"

	"github.com/clusterluck/clusterluck/membership"
)

//go:embed static
var files embed.FS

var tmpl = template.Must(template.New("page.html").Funcs(template.FuncMap{
	"percent": percent,
	"words":   words,
	"urgent":  urgentFirst,
	"texts":   distinctTexts,
	"safe":    safeLine,
}).ParseFS(files, "static/page.html"))

// percent formats a share of the keys. Those of a large cluster need a second decimal.
func percent(share float64) string {
	if share < 0.01 {
		return fmt.Sprintf("%.2f %%", 100*share)
	}
	return fmt.Sprintf("%.1f %%", 100*share)
}

// urgentFirst returns the members with those that are not alive first, as the script sorts them.
func urgentFirst(members []member) []member {
	order := []membership.Status{
		membership.StatusDown, membership.StatusSuspect, membership.StatusUnheard, membership.StatusStopped, membership.StatusAlive,
	}
	return slices.SortedStableFunc(slices.Values(members), func(a, b member) int {
		return slices.Index(order, a.Status) - slices.Index(order, b.Status)
	})
}

// distinctTexts returns the texts of some problems, with one for the kinds that share a problem.
func distinctTexts(problems []Problem) (texts []string) {
	for _, p := range problems {
		texts = append(texts, p.Text)
	}
	return slices.Compact(texts)
}

// ui serves the page. Its tables hold the current state, and its script keeps them up to date.
func (h *Handler) ui(w http.ResponseWriter, r *http.Request) {
	var b bytes.Buffer
	if err := tmpl.Execute(&b, h.look(r.Context())); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_, _ = b.WriteTo(w)
}

// static serves one of the page's files.
func static(name string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { http.ServeFileFS(w, r, files, "static/"+name) })
}
