package transport_test

import (
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

func TestTooOldPeerIsLoggedInEitherDirection(t *testing.T) {
	for dialer, target := range map[string]string{"old": "new", "new": "old"} {
		bubble(t, func(w *world) {
			logs := map[string]*lockedLog{"old": {}, "new": {}}
			for id, log := range logs {
				w.start(id, func(c *transport.Config) { c.Logger = slog.New(slog.NewTextHandler(log, nil)) })
			}
			w.nodes["old"].PretendTooOld()
			if err := w.nodes[dialer].Keep(target, w.nodes[target].Addr()); err != nil {
				t.Fatal(err)
			}
			elapse(30 * time.Second)

			for _, id := range []string{"new", dialer} {
				log := logs[id].String()
				if !strings.Contains(log, `level=WARN msg="cannot connect to a node whose version is too old`) || strings.Contains(log, "link-up") {
					t.Errorf("%s dials, and %s logs %q", dialer, id, log)
				}
			}
		})
	}
}

type lockedLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lockedLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}
