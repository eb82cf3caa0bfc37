package page

import (
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership"
)

// answerTime bounds what a request waits for: a probe of Kubernetes gives up after a second.
const answerTime = 400 * time.Millisecond

// A Server answers HTTP requests about a node. Make one with [New].
type Server struct {
	cluster  *membership.Cluster
	guard    guard
	handler  http.Handler
	draining atomic.Bool
	planning sync.Mutex // one plan at a time: it costs a copy of the ring
	wheel    wheel
	patience patience
}

// New returns a server for a node. An empty token is for loopback addresses alone.
func New(c *membership.Cluster, token string) *Server {
	s := &Server{cluster: c, guard: guard{token: token}}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", s.healthz)
	mux.HandleFunc("GET /readyz", s.readyz)
	mux.Handle("GET /metrics", s.guard.api(s.metrics()))
	mux.Handle("GET /api/v1/state", s.guard.api(http.HandlerFunc(s.state)))
	mux.Handle("GET /api/v1/ring", s.guard.api(http.HandlerFunc(s.ring)))
	mux.Handle("GET /api/v1/events", s.guard.api(http.HandlerFunc(s.events)))
	mux.Handle("GET /api/v1/owners", s.guard.api(http.HandlerFunc(s.owners)))
	mux.Handle("GET /api/v1/plan", s.guard.api(http.HandlerFunc(s.plan)))
	mux.Handle("GET /ui", s.guard.page(http.HandlerFunc(s.ui)))
	mux.Handle("GET /ui/", http.StripPrefix("/ui/", http.HandlerFunc(s.static)))
	mux.Handle("GET /{$}", http.RedirectHandler("/ui", http.StatusSeeOther))
	s.handler = headers(mux)
	return s
}

// ServeHTTP answers a request.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.handler.ServeHTTP(w, r) }

// Drain has the node said to be not ready from now on, because it is about to end.
func (s *Server) Drain() { s.draining.Store(true) }

func (s *Server) healthz(w http.ResponseWriter, _ *http.Request) { answer(w, http.StatusOK, "ok") }

// readyz says whether clients may be sent to the node. It names nobody: probes come without
// a token.
func (s *Server) readyz(w http.ResponseWriter, r *http.Request) {
	if why := s.unready(s.waiting(r.Context()) == ""); why != "" {
		answer(w, http.StatusServiceUnavailable, "not ready: "+why)
		return
	}
	answer(w, http.StatusOK, "ready")
}

// unready returns why the node is not ready, empty if it is.
func (s *Server) unready(agree bool) string {
	switch {
	case s.draining.Load():
		return "the node is shutting down"
	case s.cluster.Out():
		s.patience.end()
		return "the node is no longer in the ring"
	case errors.Is(s.cluster.CheckRouting(), membership.ErrTooFewMembers):
		return "too few live members"
	case !s.patience.lasts(time.Now(), agree):
		return "the node has not joined a cluster yet, or the members have different rings"
	}
	return ""
}

func answer(w http.ResponseWriter, code int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(code)
	_, _ = w.Write([]byte(text + "\n"))
}
