package membership_test

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
)

// Two evicted nodes restart without their state, and reach each other before the members.
// Once a seed answers, they must rejoin or stop serving.
func TestSeparateClusterOfEvictedNodes(t *testing.T) {
	for _, readmit := range []bool{false, true} {
		t.Run(fmt.Sprint("readmit=", readmit), func(t *testing.T) {
			var seeds []string
			var log record
			config := clustertest.Config{Node: func(c *membership.Config) {
				c.Dir, c.Join = "", seeds
				c.Eviction = membership.Eviction{After: 5 * time.Second, Readmit: readmit}
				c.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
			}}
			bubble(t, config, 5, func(w *world) {
				w.Kill("n4", "n5")
				elapse(time.Minute)
				w.Partition("n4", "n5")
				seeds = []string{"n1:7022", "n2:7022", "n3:7022", "n4:7022", "n5:7022"}
				w.Restart("n4")
				w.Restart("n5")
				elapse(5 * time.Second)
				w.Heal()
				elapse(2 * time.Minute)

				if readmit {
					w.wantRing("n1 n2 n3 n4 n5", "n1", "n4", "n5")
					return
				}
				for _, id := range []string{"n4", "n5"} {
					if err := w.Node(id).CheckRouting(); !errors.Is(err, membership.ErrOut) {
						w.Errorf("%s routes keys: got %v, want ErrOut", id, err)
					}
				}
				log.mu.Lock()
				warnings := log.text.String()
				log.mu.Unlock()
				if !strings.Contains(warnings, "this node was evicted from its seed's cluster") {
					w.Errorf("no warning names the eviction:\n%s", warnings)
				}
				if len(events(w.Node("n4"), membership.Foreign)) == 0 {
					w.Error("n4 has no foreign event")
				}

				w.meet("n4", "n1")
				elapse(20 * time.Second)
				w.meet("n5", "n1")
				w.wantRing("n1 n2 n3 n4 n5", "n1", "n4", "n5")
			})
		})
	}
}
