package scenario_test

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/internal/random/randomtest"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// scaleUp starts n1 behind a virtual address, and later the other nodes together. It reports whether one of
// those has become ready without n1.
func scaleUp(t *testing.T, size int, seed uint64) (apart bool) {
	randomtest.Fix(t, seed)
	var d *deployment
	var log lockedText
	config := func(c *membership.Config) {
		c.Dir, c.Logger = "", slog.New(slog.NewTextHandler(&log, nil))
		d.configure(c)
	}
	bubble(t, clustertest.Config{Node: config}, 0, func(w *world) {
		// A handshake takes less or more than the head start of an attempt.
		delay := []time.Duration{time.Millisecond, 60 * time.Millisecond}[seed%2]
		w.Network().Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMin: delay / 2, DelayMax: delay})

		d = newDeployment(virtualSeed, size, seed)
		d.started(w.Add("n1"))
		if !converges(w.Node("n1"), 5500*time.Millisecond) {
			w.Error("the first node is not ready after its grace period")
		}
		elapse(30 * time.Second)

		var ready sync.WaitGroup
		rings := make([]string, size-1)
		for i := range rings {
			node := w.Add(fmt.Sprint("n", i+2))
			d.started(node)
			ready.Go(func() {
				if !converges(node, 5*time.Second) {
					w.Errorf("%s is not ready", node.ID())
				}
				rings[i] = ids(node)
			})
		}
		ready.Wait()

		for _, ring := range rings {
			apart = apart || !strings.Contains(ring, "n1")
		}
		if log.count("seed leads only to this node") != 1 || log.count("level=WARN") > 0 {
			w.Errorf("want one line about the first node's seed, and no warning:\n%s", &log)
		}
	})
	return apart
}

func TestNewcomersBehindABalancerJoinTheRunningNode(t *testing.T) {
	for _, size := range []int{2, 3} {
		for seed := range testenv.Size[uint64](16, 1000, 5000) {
			t.Run(fmt.Sprintf("size=%d/seed=%d", size, seed), func(t *testing.T) {
				if scaleUp(t, size, seed) {
					t.Error("a newcomer is ready in a ring without the running node")
				}
			})
		}
	}
}
