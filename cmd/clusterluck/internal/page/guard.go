package page

import (
	"crypto/subtle"
	"net"
	"net/http"
	"net/netip"
	"strings"
)

// A guard keeps out who may not look.
type guard struct {
	token string // empty: whoever can reach the loopback address may
}

// headers sets what holds for all answers.
func headers(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("X-Frame-Options", "DENY")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cache-Control", "no-store")
		next.ServeHTTP(w, r)
	})
}

// api lets through who may look, unless a page from elsewhere asks: it could not read
// the answer, but have the node work for it.
func (g *guard) api(next http.Handler) http.Handler {
	return g.admit(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if from := r.Header.Get("Sec-Fetch-Site"); from != "" && from != "same-origin" && from != "none" {
			answer(w, http.StatusForbidden, "cross-origin request rejected")
			return
		}
		next.ServeHTTP(w, r)
	}))
}

// page lets through who may look. Who comes with the token in the address gets it as a
// cookie, and an address without it, which may be shown and kept.
func (g *guard) page(next http.Handler) http.Handler {
	admitted := g.admit(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		token := strings.ReplaceAll(r.URL.Query().Get("token"), " ", "+") // who copies one writes no %2B
		if g.token == "" || !g.is(token) {
			admitted.ServeHTTP(w, r)
			return
		}
		http.SetCookie(w, &http.Cookie{
			Name: cookieName(r), Value: g.token, Path: "/", HttpOnly: true, SameSite: http.SameSiteStrictMode,
		})
		http.Redirect(w, r, "/ui", http.StatusSeeOther)
	})
}

func (g *guard) admit(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case g.token == "" && !loopback(r.Host):
			answer(w, http.StatusForbidden, "this server accepts only local requests: use localhost or 127.0.0.1 as the host")
		case g.token != "" && !g.knows(r):
			w.Header().Set("WWW-Authenticate", "Bearer")
			answer(w, http.StatusUnauthorized, "a token is required: open the link that clusterluck serve printed, or send Authorization: Bearer TOKEN")
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// knows reports whether a request has the token. A browser sends the cookie to the name
// that it was set for, so that no other domain name is of use.
func (g *guard) knows(r *http.Request) bool {
	if token, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "); ok {
		return g.is(token)
	}
	c, err := r.Cookie(cookieName(r))
	return err == nil && g.is(c.Value)
}

func (g *guard) is(token string) bool {
	return subtle.ConstantTimeCompare([]byte(token), []byte(g.token)) == 1
}

// cookieName tells apart the nodes of one machine, or of several tunnels to one, to which browsers
// send the same cookies: by the port in the address that the browser shows.
func cookieName(r *http.Request) string {
	name := "clusterluck"
	if _, port, err := net.SplitHostPort(r.Host); err == nil {
		name += "-" + port
	}
	return name
}

// loopback reports whether a Host header names this machine.
func loopback(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	if strings.EqualFold(host, "localhost") {
		return true
	}
	ip, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return err == nil && ip.Unmap().IsLoopback()
}
