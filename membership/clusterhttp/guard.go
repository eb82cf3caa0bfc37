package clusterhttp

import (
	"crypto/subtle"
	"net"
	"net/http"
	"net/netip"
	"path"
	"slices"
	"strings"
)

const (
	minToken   = 16
	tokenChars = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~+/=" // RFC 6750, section 2.1
)

// A guard enforces the access mode of a [Config].
type guard struct {
	token        string
	loopbackOnly bool
}

func setSecurityHeaders(h http.Header) {
	h.Set("Content-Security-Policy", "default-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Frame-Options", "DENY")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cache-Control", "no-store")
}

// api guards an API route. It also rejects requests from pages of another origin, which
// could not read the reply but could put load on the node. It admits a link from such a
// page, as from Prometheus's list of targets, because the reply replaces that page.
func (g *guard) api(next http.HandlerFunc) http.Handler {
	return g.admit(func(w http.ResponseWriter, r *http.Request) {
		link := r.Header.Get("Sec-Fetch-Mode") == "navigate" && r.Header.Get("Sec-Fetch-Dest") == "document"
		if from := r.Header.Get("Sec-Fetch-Site"); from != "" && from != "same-origin" && from != "none" && !link {
			answer(w, http.StatusForbidden, "cross-origin request rejected")
			return
		}
		next(w, r)
	})
}

// page guards the page. It exchanges a token in the URL for a cookie, and redirects to a
// URL that is safe to show and to bookmark.
func (g *guard) page(next http.HandlerFunc) http.Handler {
	admitted := g.admit(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		token := strings.ReplaceAll(r.URL.Query().Get("token"), " ", "+") // a pasted token is not escaped
		if g.token == "" || !g.matches(token) {
			admitted.ServeHTTP(w, r)
			return
		}
		scheme, _, _ := strings.Cut(r.Header.Get("X-Forwarded-Proto"), ",") // the first is the browser's
		// Without a Path, the browser scopes the cookie to the mount point as it sees it.
		// A Strict cookie would be withheld after a click on a link on another site.
		http.SetCookie(w, &http.Cookie{
			Name: cookieName(r), Value: g.token, HttpOnly: true, SameSite: http.SameSiteLaxMode,
			Secure: r.TLS != nil || strings.EqualFold(strings.TrimSpace(scheme), "https"),
		})
		redirect(w, "ui", "")
	})
}

func (g *guard) admit(next http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		// The Host check defeats DNS rebinding.
		case g.loopbackOnly && !(loopback(r.Host) && loopback(r.RemoteAddr)):
			answer(w, http.StatusForbidden, "this server accepts only local requests: use localhost or 127.0.0.1 as the host")
		case g.loopbackOnly && proxied(r):
			answer(w, http.StatusForbidden, "access through a proxy requires a token: set --http-token-file, or Config.Token in a program")
		case g.token != "" && !g.authorized(r):
			w.Header().Set("WWW-Authenticate", "Bearer")
			fault := "a token is required"
			if hasToken(r) {
				fault = "the token is wrong"
			}
			answer(w, http.StatusUnauthorized, fault+": open the page as ui?token=TOKEN, or send Authorization: Bearer TOKEN")
		default:
			next(w, r)
		}
	})
}

// authorized reports whether a request carries the token. Nested mount points receive each
// other's cookies, so any cookie with the name may match.
func (g *guard) authorized(r *http.Request) bool {
	// RFC 9110, section 11: the scheme is case-insensitive, and one or more spaces follow it.
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		return g.matches(strings.TrimLeft(token, " "))
	}
	return slices.ContainsFunc(r.CookiesNamed(cookieName(r)), func(c *http.Cookie) bool { return g.matches(c.Value) })
}

// hasToken reports whether a request offers a token in a place where its route accepts one.
func hasToken(r *http.Request) bool {
	inURL := r.URL.Query().Get("token") != "" && path.Base(r.URL.Path) == "ui"
	scheme, _, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return inURL || strings.EqualFold(scheme, "Bearer") || len(r.CookiesNamed(cookieName(r))) > 0
}

func (g *guard) matches(token string) bool {
	return subtle.ConstantTimeCompare([]byte(token), []byte(g.token)) == 1
}

// cookieName includes the port in the Host header, because browsers share cookies between
// the ports of a host, which may be different nodes or tunnels.
func cookieName(r *http.Request) string {
	name := "clusterluck"
	if _, port, err := net.SplitHostPort(r.Host); err == nil {
		name += "-" + port
	}
	return name
}

// loopback reports whether a host, with or without a port, is this machine.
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

// proxied reports whether a request shows signs of a reverse proxy. A proxy need not leave
// any. By default nginx adds no forwarding header, and only before version 1.29.7 does it
// send HTTP/1.0 with "Connection: close", which is redundant in that protocol version.
func proxied(r *http.Request) bool {
	for name := range r.Header {
		if name == "Forwarded" || name == "Via" || name == "X-Real-Ip" || strings.HasPrefix(name, "X-Forwarded-") {
			return true
		}
	}
	return !r.ProtoAtLeast(1, 1) && strings.EqualFold(r.Header.Get("Connection"), "close")
}
