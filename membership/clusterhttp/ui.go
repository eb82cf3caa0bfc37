package clusterhttp

import (
	"bytes"
	"embed"
	"fmt"
	"html/template"
	"net/http"
)

//go:embed static
var files embed.FS

var tmpl = template.Must(template.New("page.html").Funcs(template.FuncMap{
	"percent": func(share float64) string { return fmt.Sprintf("%.1f %%", 100*share) },
	"words":   words,
	"safe":    safeLine,
}).ParseFS(files, "static/page.html"))

// ui is the page. It holds the answer of the moment as tables, which the script then keeps
// up to date.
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
