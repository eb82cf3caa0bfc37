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

	// If the path differs from the path that the client sent, a wrapper such as http.StripPrefix has removed a prefix.
	// That prefix was the whole mount point if rest is a known route. If not, the steps below remove more.
	if _, known := h.routes[rest]; known && requestedPath(r) != r.URL.EscapedPath() {
		return rest
	}

	// A configured prefix matches only whole segments: "ops" is no prefix of "opsx/ui".
	if prefix := strings.Trim(h.prefix, "/"); prefix != "" {
		if below, ok := strings.CutPrefix(rest, prefix); ok && (below == "" || below[0] == '/') {
			return strings.TrimPrefix(below, "/")
		}
		return rest // the path lacks the prefix, for example because a reverse proxy has removed it
	}

	// Without a configured prefix, the mount point comes from the pattern that the router has matched. A pattern for a
	// whole subtree, such as "/cluster/", is the mount point. A pattern for one path, such as "/cluster/readyz", may end
	// with the route.
	_, pattern, ok := strings.Cut(r.Pattern, "/") // drops the method and the host
	if !ok {
		return rest // no router has set a pattern, so the handler is at the root
	}

	// "{$}" and "{name...}" are the syntax of http.ServeMux. Other routers write "*" for the rest of the path.
	dir, last := path.Split(pattern)
	endsInSlashOrWildcard := last == "" || last == "{$}" || last == "*" || strings.HasSuffix(last, "...}")
	if !endsInSlashOrWildcard {
		return h.routeOfExactPattern(pattern)
	}
	return trimPattern(rest, dir)
}

// trimPattern removes the leading segments of rest for as long as they match those of pattern.
func trimPattern(rest, pattern string) string {
	for segment := range strings.SplitSeq(pattern, "/") {
		if segment == "" {
			break
		}
		first, below, _ := strings.Cut(rest, "/")
		if !matchesSegment(segment, first) {
			return rest
		}
		rest = below
	}
	return rest
}

// matchesSegment reports whether a segment of a path matches a nonempty segment of a pattern,
// which is a wildcard or a possibly escaped literal.
func matchesSegment(pattern, segment string) bool {
	if pattern[0] == '{' || pattern == segment {
		return true
	}
	literal, err := url.PathUnescape(pattern)
	return err == nil && literal == segment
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
