package service_test

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/service"
)

// An orchestrator replaces a node that is cut off. When the partition heals, the original takes its
// ID back, and is then killed. The replacement must serve again. If it has given up the ID, that takes
// a restart, so it must exit.
func TestReplacementExitsOnceItHasGivenUpItsID(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "state")
	inWorld(t, func(w *world) {
		replace := func(c *service.Config) {
			c.Node.ID, c.Node.Dir, c.Leave = "c", dir, true
			c.Token = pageToken
		}
		a, _, original := w.start("a"), w.start("b"), w.start("c")
		others := []string{"a", "b", w.network.Host("new").Name()}
		w.pass(10 * time.Second)
		for _, host := range others {
			w.network.Cut("c", host)
		}
		w.pass(30 * time.Second)
		replacement := w.start("new", replace)
		w.pass(30 * time.Second)
		for key := range 30 {
			if _, err := add("x").Call(w.Context(), a.node, string(rune('A'+key)), 1); err != nil {
				w.Fatal(err)
			}
		}
		for _, host := range others {
			w.network.Heal("c", host)
		}
		// supervise passes the time, and restarts the replacement whenever it exits.
		supervise := func(d time.Duration) {
			for range d / time.Second {
				w.pass(time.Second)
				select {
				case <-replacement.done:
					if !errors.Is(replacement.err, membership.ErrIDGivenUp) {
						w.Fatalf("Run returned %v", replacement.err)
					}
					replacement = w.start("new", replace)
				default:
				}
			}
		}
		// The members may reject it before it sees the original's record. It then keeps its ID, and keeps dialing.
		supervise(80 * time.Second)
		err := replacement.node.CheckRouting()
		if !errors.Is(err, membership.ErrDuplicateID) || errors.Is(err, membership.ErrIDGivenUp) {
			w.Fatalf("beside the original, the replacement reports %v", err)
		}
		if state := w.get("new:80/cluster/api/v1/state", pageToken); !strings.Contains(state, "Another process has this node's ID") {
			w.Errorf("the headline does not name the duplicate ID: %s", state)
		}

		// It must not have left the ring in the name of the original.
		if m, _ := a.node.Member("c"); m.Addr != "c:7022" || m.Status != membership.StatusAlive {
			w.Errorf("beside the replacement, c is %+v", m)
		}
		original.signal()
		if err := original.wait(); err != nil {
			w.Error(err)
		}
		supervise(time.Minute)
		w.expect("new:80/cluster/readyz", "200 ready")
	})
}
