package transport_test

import (
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

// A logBook records log lines, one per write.
type logBook struct {
	mu   sync.Mutex
	said []string
}

func (l *logBook) Write(line []byte) (int, error) {
	l.mu.Lock()
	l.said = append(l.said, string(line))
	l.mu.Unlock()
	return len(line), nil
}

// lines returns the recorded lines that contain with.
func (l *logBook) lines(with string) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.said), func(line string) bool { return !strings.Contains(line, with) })
}

// Unauthenticated connections are counted, including throttled ones, and logged once per address and minute. Each rejection of an
// authenticated peer is logged.
func TestFailedHandshakesAreCounted(t *testing.T) {
	bubble(t, func(w *world) {
		var log logBook
		a := w.start("a", func(c *transport.Config) {
			c.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
			c.Admit = func(p transport.Peer) error {
				if p.ID == "odd" {
					return &transport.StatusError{Code: "odd"}
				}
				return nil
			}
		})
		stranger := w.start("stranger", func(c *transport.Config) { c.Cookie = transport.NewCookie() })
		for range 150 {
			stranger.Connect(w.t.Context(), "a:1")
		}
		odd, good := w.start("odd", nil), w.start("good", nil)
		for range 3 {
			odd.Connect(w.t.Context(), "a:1")
		}
		w.connect(good, "a")
		s := a.Stats()
		if s.Accepted != 154 || s.Authenticated != 1 || s.Refused["auth"] != 100 || s.Refused["status"] != 3 || s.Throttled != 50 {
			w.t.Errorf("%+v", s)
		}
		conn, err := w.net.Host("silent").Dial(w.t.Context(), "a:1")
		if err != nil {
			w.t.Fatal(err)
		}
		defer conn.Close()
		elapse(6 * time.Second)
		if s := a.Stats(); s.Refused["timeout"] != 1 || s.Evicted != 0 || s.Expired != 0 || s.AcceptErrors != 0 {
			w.t.Errorf("a silent socket: %+v", s)
		}
		refused, failed := log.lines("msg=refused"), log.lines("handshakes failed")
		if len(refused) != 3 || len(failed) != 2 {
			w.t.Errorf("%d lines for peers that were refused, want 3, and %d for the addresses of strangers, want 2:\n%s", len(refused), len(failed), log.lines(""))
		}
	})
}
