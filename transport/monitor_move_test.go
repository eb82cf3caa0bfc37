package transport_test

import (
	"errors"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/internal/testenv"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// monitorEcho monitors the server "echo" of a node. The function that it returns checks that the
// monitor has reported exactly want since the last check, or nothing if want is nil.
func monitorEcho(w *world, from *transport.Kernel, node string) (check func(want error)) {
	down := make(chan error, 2)
	from.Monitor(node, "echo", func(err error) { down <- err })
	return func(want error) {
		w.t.Helper()
		var got error
		if len(down) > 0 {
			got = <-down
		}
		if !errors.Is(got, want) || len(down) > 0 {
			w.t.Errorf("the monitor of %s got %v and %d more reports, want %v", node, got, len(down), want)
		}
	}
}

func TestMonitorsOutlastTheirRelay(t *testing.T) {
	for name, end := range map[string]func(w *world){
		"former relay is killed": func(w *world) {
			elapse(12 * time.Second)
			w.net.Kill("c")
			w.nodes["c"].Abort()
		},
		"current relay closes": func(w *world) { w.nodes["c"].Close() },
	} {
		t.Run(name, func(t *testing.T) {
			triangle(t, relayVia("c"), func(w *world, a, b *transport.Kernel) {
				detour(w, a)
				ofA, ofB := monitorEcho(w, b, "a"), monitorEcho(w, a, "b")
				elapse(time.Second)
				w.net.Heal("a", "b")
				end(w)
				elapse(time.Minute)
				ofA(nil)
				ofB(nil)
				a.Drop("b", true)
				elapse(time.Second)
				ofA(transport.ErrNodeDown)
				ofB(transport.ErrNodeDown)
			})
		})
	}
}

func TestMonitorsDoNotAccumulateLinks(t *testing.T) {
	triangle(t, nil, func(w *world, a, b *transport.Kernel) {
		a.Drop("c", true)
		a.Drop("d", true)
		for range 5 {
			w.connect(a, "b")
			defer monitorEcho(w, a, "b")(nil)
			defer monitorEcho(w, b, "a")(nil)
			elapse(3 * time.Second)
			a.Release("b")
			elapse(time.Second)
			if got := a.Stats().Links; got != 1 {
				w.t.Errorf("got %d links, want 1", got)
			}
		}
	})
}

// The relay is slow, so the direct link overtakes its reports. A server that restarts is still
// registered when the monitor arrives, and one that is gone would be reported as ErrNoServer.
func TestMovingMonitorReportsTheExactReason(t *testing.T) {
	ends := []func(*transport.Kernel, string, transport.Service, error){(*transport.Kernel).Down, (*transport.Kernel).Unregister}
	for step := 0; step < 60; step += testenv.Size(3, 1, 1) {
		triangle(t, relayVia("c"), func(w *world, a, b *transport.Kernel) {
			detour(w, a)
			check := monitorEcho(w, a, "b")
			w.net.Heal("a", "b")
			w.net.Set("c", "a", transporttest.Faults{DelayMin: 300 * time.Millisecond})
			elapse(9500*time.Millisecond + time.Duration(step)*30*time.Millisecond)
			echo, _ := b.Lookup("echo")
			ends[step%2](b, "echo", echo, transport.ErrCrashed)
			elapse(5 * time.Second)
			check(transport.ErrCrashed)
			wantRelaying(w, 0)
		})
	}
}
