package clusterhttp

import (
	"net/http"
	"net/url"
	"path"
	"strings"
)

// route returns the request's path below the mount point, without a leading slash.
func (h *Handler) route(r *http.Request) string {
	rest := strings.TrimPrefix(r.URL.Path, "/")
	if _, ok := h.routes[rest]; ok && requestedPath(r) != r.URL.EscapedPath() {
		return rest // the prefix has been stripped
	}
	if prefix := strings.Trim(h.prefix, "/"); prefix != "" {
		if below, ok := strings.CutPrefix(rest, prefix); ok && (below == "" || below[0] == '/') {
			return strings.TrimPrefix(below, "/")
		}
		return rest
	}
	_, pattern, ok := strings.Cut(r.Pattern, "/") // drops the method and the host
	if !ok {
		return rest
	}
	dir, last := path.Split(pattern)
	if last != "" && last != "*" && last != "{$}" && !strings.HasSuffix(last, "...}") {
		return h.routeOfExactPattern(pattern)
	}
	for segment := range strings.SplitSeq(dir, "/") {
		if segment == "" {
			break
		}
		first, below, _ := strings.Cut(rest, "/")
		if literal, err := url.PathUnescape(segment); first != segment && (err != nil || first != literal) && segment[0] != '{' {
			return rest
		}
		rest = below
	}
	return rest
}

// routeOfExactPattern returns the route that a pattern such as "cluster/readyz" ends with.
// Any other pattern is the mount point itself.
func (h *Handler) routeOfExactPattern(pattern string) string {
	for pattern != "" && h.routes[pattern] == nil {
		_, pattern, _ = strings.Cut(pattern, "/")
	}
	return pattern
}

// requestedPath returns the escaped path that the client sent, before any stripping.
func requestedPath(r *http.Request) string {
	if u, err := url.ParseRequestURI(r.RequestURI); err == nil {
		return u.EscapedPath()
	}
	return r.URL.EscapedPath()
}

// redirectToPage redirects from the mount point, with or without its trailing slash.
func redirectToPage(w http.ResponseWriter, r *http.Request) {
	to := "ui"
	if _, last := path.Split(requestedPath(r)); last != "" {
		to = "./" + last + "/ui"
	}
	redirect(w, to, r.URL.RawQuery)
}

// redirect sends a relative location. [http.Redirect] would make it absolute, and so lose
// a prefix that [http.StripPrefix] or a reverse proxy has removed.
func redirect(w http.ResponseWriter, to, query string) {
	if query != "" {
		to += "?" + query
	}
	w.Header().Set("Location", to)
	w.WriteHeader(http.StatusSeeOther)
}
