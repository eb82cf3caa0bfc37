package clusterhttp

import (
	"cmp"
	"embed"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"

	"github.com/clusterluck/clusterluck/membership"
)

//go:embed static
var files embed.FS

// ui serves the page. Its tables hold the current state, and its script keeps them up to date.
func (h *Handler) ui(w http.ResponseWriter, r *http.Request) {
	page, err := files.ReadFile("static/page.html")
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_, _ = io.WriteString(w, string(fill(markup(page), slotsOf(h.look(r.Context())))))
}

// slotsOf returns the value of each slot, which is a named placeholder in the page's HTML.
func slotsOf(s state) map[string]any {
	// Replicas is 0 if no replication factor is recorded, or if the replicated store that records it is unavailable.
	replicas := "unspecified"
	if s.Replicas != 0 {
		replicas = strconv.Itoa(s.Replicas)
	} else if slices.ContainsFunc(s.Stores, func(store StoreStats) bool { return store.State == "unavailable" }) {
		replicas = "unknown"
	}

	// A node that is out of the ring lists only itself, and leaverRow shows it as removed.
	memberItem := memberRow
	if s.Out {
		memberItem = leaverRow
	}
	programServers := slices.DeleteFunc(slices.Clone(s.Servers), func(srv server) bool { return srv.Internal })
	internalServers := slices.DeleteFunc(slices.Clone(s.Servers), func(srv server) bool { return !srv.Internal })

	// A registered node finds its peers through a database, and may run without a ring. The style sheet then hides the
	// parts that describe a ring.
	ringless := s.Registered && s.Alone

	return map[string]any{
		"node":     safeLine(s.Node),
		"ring":     cmp.Or(safeLine(s.Ring), "(none)"),
		"layout":   safeLine(s.Layout),
		"replicas": replicas,
		"weight":   s.DefaultWeight,
		"sentence": s.Sentence,
		"ringless": markupIf(ringless, " data-ringless"),
		"trouble":  markupIf(s.Trouble, ` class="trouble"`),

		"problems":        lines(distinctTexts(s.Problems), problemItem),
		"pools":           lines(s.Pools, poolRow),
		"stores":          lines(s.Stores, storeRow),
		"kinds":           lines(s.Kinds, kindRow),
		"members":         lines(urgentFirst(s.Members), memberItem),
		"entities":        lines(s.Entities, entityRow),
		"links":           lines(s.Links, linkRow),
		"servers":         lines(programServers, serverRow),
		"internalServers": lines(internalServers, serverRow),

		"hideProblems": markupIf(len(s.Problems) == 0, " hidden"),
		"hidePools":    markupIf(len(s.Pools) == 0, " hidden"),
		"hideStores":   markupIf(len(s.Stores) == 0, " hidden"),
		"hideKinds":    markupIf(len(s.Kinds) == 0, " hidden"),
		"hideEntities": markupIf(len(s.Entities) == 0, " hidden"),
		"hideLinks":    markupIf(len(s.Links) == 0, " hidden"),
	}
}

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

// static serves one of the page's files.
func static(name string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { http.ServeFileFS(w, r, files, "static/"+name) })
}
