package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// send sends a request to a node, checks the reply, and returns its context.
func (c *cluster) send(id, method, url, body string, status int, says string) string {
	c.Helper()
	w := httptest.NewRecorder()
	routes(c.Node(id)).ServeHTTP(w, httptest.NewRequestWithContext(c.Context(), method, url, strings.NewReader(body)))
	if w.Code != status || !strings.Contains(w.Body.String(), says) {
		c.Errorf("%s %.40s: got %d %.200q, want %d and %q", method, url, w.Code, w.Body, status, says)
	}
	var reply struct{ Context string }
	_ = json.Unmarshal(w.Body.Bytes(), &reply) // not every reply has one
	return reply.Context
}

func TestRoutes(t *testing.T) {
	bubble(t, 3, func(c *cluster) {
		c.send("n1", "GET", "/keys/cart", "", http.StatusOK, `"values":[]`)
		c.send("n1", "PUT", "/keys/cart", "milk", http.StatusNoContent, "")
		c.send("n2", "PUT", "/keys/cart", "eggs", http.StatusNoContent, "")
		seen := c.send("n3", "GET", "/keys/cart", "", http.StatusOK, `"values":["eggs","milk"]`)

		// A write that is concurrent with a deletion survives it.
		c.send("n1", "PUT", "/keys/cart?context="+seen, "tea", http.StatusNoContent, "")
		c.send("n2", "DELETE", "/keys/cart?context="+seen, "", http.StatusNoContent, "")
		seen = c.send("n3", "GET", "/keys/cart", "", http.StatusOK, `"values":["tea"]`)
		c.send("n2", "DELETE", "/keys/cart?context="+seen, "", http.StatusNoContent, "")
		c.send("n3", "GET", "/keys/cart", "", http.StatusOK, `"values":[]`)

		c.send("n1", "GET", "/settled", "", http.StatusOK, `{"members":["n1","n2","n3"],"waiting":[]}`)
		c.kill("n2", "n3")
		c.send("n1", "GET", "/settled", "", http.StatusServiceUnavailable, `"waiting":["n2","n3"]`)
		c.send("n1", "GET", "/keys/cart", "", http.StatusServiceUnavailable, "too few replicas")
		c.send("n1", "PUT", "/keys/cart", "tea", http.StatusServiceUnavailable, "too few replicas")
	})
}

func TestRoutesRejectInvalidRequests(t *testing.T) {
	bubble(t, 3, func(c *cluster) {
		c.send("n1", "GET", "/keys/%ff", "", http.StatusBadRequest, "invalid key")
		c.send("n1", "PUT", "/keys/"+strings.Repeat("k", maxKey+1), "v", http.StatusBadRequest, "invalid key")
		c.send("n1", "PUT", "/keys/k", "", http.StatusBadRequest, "invalid value")
		c.send("n1", "PUT", "/keys/k", "\xff", http.StatusBadRequest, "invalid value")
		c.send("n1", "PUT", "/keys/k?context=!", "v", http.StatusBadRequest, "invalid context")
		c.send("n1", "PUT", "/keys/k?context=AAAA", "v", http.StatusBadRequest, "invalid context")
		c.send("n1", "DELETE", "/keys/k", "", http.StatusBadRequest, "invalid context")

		half := strings.Repeat("x", maxSize/2)
		c.send("n1", "PUT", "/keys/k", half+half+"x", http.StatusRequestEntityTooLarge, "1 MiB")
		c.send("n1", "PUT", "/keys/k", half, http.StatusNoContent, "")
		c.send("n1", "PUT", "/keys/k", half, http.StatusRequestEntityTooLarge, "1 MiB")
	})
}
