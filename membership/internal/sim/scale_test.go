package sim

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// BenchmarkRestart measures the cost to a whole cluster of one member's crash and restart, over four
// simulated seconds. Calls by key link every pair of members, which must not make gossip expensive.
func BenchmarkRestart(b *testing.B) {
	b.Run("links=sparse", func(b *testing.B) { benchmarkRestart(b, false) })
	b.Run("links=all", func(b *testing.B) { benchmarkRestart(b, true) })
}

func benchmarkRestart(b *testing.B, linkAll bool) {
	const nodes = 256
	var c world.Config
	c.Boot = func(h *world.Host, now time.Time, state effect.State, rng *rand.Rand, out *effect.Output) world.Process {
		state.Rec.Addr = h.Addr
		return core.New(now, core.Config{}, state, rng, out)
	}
	if linkAll {
		c.Idle = 24 * time.Hour // as if calls kept the links in use
	}
	w := world.New(1, c)
	link := func(h *world.Host, others []*world.Host) {
		for _, other := range others {
			if linkAll && other != h {
				w.Connect(h, other)
			}
		}
	}

	Scale{Seed: 1, Nodes: nodes}.start(w)
	w.Run(5*time.Second, nil)
	for i, h := range w.Hosts() {
		link(h, w.Hosts()[:i])
	}
	w.Run(10*time.Second, nil)

	sent := w.Counts[world.Sent]
	for i := 0; b.Loop(); i++ {
		crashAndRestart(w, w.Hosts()[i%nodes], link)
	}
	b.ReportMetric(float64(w.Counts[world.Sent]-sent)/float64(b.N)/nodes, "messages/member")
}

func crashAndRestart(w *world.World, h *world.Host, link func(*world.Host, []*world.Host)) {
	w.Kill(h, false)
	w.Run(w.Now()+2*time.Second, nil)
	w.Start(h)
	w.Run(w.Now()+time.Second, nil)
	link(h, w.Hosts())
	w.Run(w.Now()+time.Second, nil)
}
