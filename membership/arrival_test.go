package membership_test

import (
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// seeded returns a configuration for diskless nodes. The map lists each node's seeds by ID.
func seeded(seeds map[string][]string) clustertest.Config {
	return clustertest.Config{Node: func(c *membership.Config) {
		noDisk(c)
		for _, id := range seeds[c.ID] {
			c.Join = append(c.Join, id+":7022")
		}
	}}
}

// startTogether starts nodes at the same moment, and calls joined for each once it has converged.
func (w *world) startTogether(nodes []string, joined func(*membership.Cluster)) {
	var waits []func()
	for _, id := range nodes {
		n := w.Add(id)
		waits = append(waits, func() {
			if err := n.WaitConverged(w.Context()); err != nil {
				w.Errorf("%s: %v", id, err)
			}
			joined(n)
		})
	}
	together(waits...)
}

// New nodes that have lower latency to each other than to the members must not converge on a
// ring of their own.
func TestNewcomersWaitForDistantSeeds(t *testing.T) {
	all := []string{"n1", "n2", "x", "y"}
	for name, seeds := range map[string]map[string][]string{
		"both know the members":      {"x": all, "y": all},
		"only one knows the members": {"x": all, "y": {"x"}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, seeded(seeds), 2, func(w *world) {
				far := func(f *transporttest.Faults) { f.DelayMin, f.DelayMax = 200*time.Millisecond, 200*time.Millisecond }
				for _, id := range all[2:] {
					w.Network().Host(id)
					for _, member := range all[:2] {
						w.Network().Change(id, member, far)
						w.Network().Change(member, id, far)
					}
					w.Network().Kill(id)
				}
				founded := w.Node("n1").Founded()
				w.startTogether(all[2:], func(n *membership.Cluster) {
					if _, ok := n.Member("n1"); !ok || !n.Founded().Equal(founded) {
						w.Errorf("%s converged on the ring %q, founded at %v instead of %v", n.ID(), ids(n), n.Founded(), founded)
					}
				})
			})
		})
	}
}

func TestJoinWaitsForSilentSeedOnlyOnFirstStart(t *testing.T) {
	all := []string{"x", "y", "z"}
	tests := []struct {
		name        string
		members     int
		seeds       []string
		least, most time.Duration
	}{
		{"first start", 0, all, 0, time.Second},
		{"first start with a silent seed", 0, []string{"x", "y", "z", "silent"}, 4 * time.Second, 7 * time.Second},
		{"an established member and a silent seed", 1, []string{"n1", "silent"}, 0, time.Second},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, seeded(map[string][]string{"x": tt.seeds, "y": tt.seeds, "z": tt.seeds}), tt.members, func(w *world) {
				w.Network().Host("silent")
				for _, id := range all {
					w.Network().Host(id)
					w.Network().Cut(id, "silent")
					w.Network().Kill(id)
				}
				start := time.Now()
				w.startTogether(all, func(n *membership.Cluster) {
					if took := time.Since(start); took < tt.least || took > tt.most {
						w.Errorf("%s converged after %v, want %v to %v", n.ID(), took, tt.least, tt.most)
					}
				})
			})
		})
	}
}
