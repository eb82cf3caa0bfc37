package transporttest

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// burstWindow is the receiver's window. It is small, so that a few casts fill it.
const burstWindow = 2 * wire.FrameMax

// runBurst runs the part of a seed's test that has no network faults. It must be called in a bubble.
func runBurst(t *testing.T, seed uint64) {
	d := rand.New(rand.NewPCG(seed, 0))
	network := New(seed)
	defer network.Close()
	network.Set(Any, Any, Faults{DelayMin: time.Millisecond, DelayMax: time.Duration(1+d.IntN(20)) * time.Millisecond})
	s := &suite{T: t, fabric: Memory(network), harness: Harness{Bubble: true}}

	b := s.start("b", func(c *transport.Config) { c.Window = burstWindow })
	var hung atomic.Bool
	hung.Store(seed%2 == 0)
	box := b.serve("box", &service{full: hung.Load})
	b.serve("echo", &service{answer: echo})

	const casts = 40
	a := s.start("a", func(c *transport.Config) {
		c.QueueLen = []int{1, casts - 1, casts, 2 * casts}[d.IntN(4)]
		c.Find = s.fabric.Addr
	})
	if d.IntN(3) == 0 {
		s.connect(a, "b")
	}

	sent := make(chan struct{})
	go func() {
		defer close(sent)
		a.castBurst(d, casts)
	}()
	if hung.Load() {
		a.checkIsolation()
		hung.Store(false)
		box.resume()
	}
	<-sent
	a.Close()

	time.Sleep(time.Minute)
	if err := inOrder(box.messages(), 0, casts); err != nil {
		t.Errorf("a burst between healthy nodes: %v; dropped: %v", err, a.Stats().Dropped)
	}
}

// castBurst sends numbered casts to box@b that exceed its window. It may release the link meanwhile.
func (n *node) castBurst(d *rand.Rand, casts int) {
	urgent, releaseAt := d.IntN(4) == 0, d.IntN(3*casts)
	for i := range casts {
		m := numbered(uint64(i), max(size(d), burstWindow/casts))
		m.Urgent = urgent
		if err := n.Cast(context.Background(), "b", "box", m); err != nil {
			n.s.Errorf("cast %d of a burst: %v", i, err)
		}
		if i == releaseAt {
			n.Release("b")
		}
	}
}

// checkIsolation verifies that b answers pings and calls to an idle service. The calls exceed the
// part of the window that casts leave to them, so they also need its credit to return.
func (n *node) checkIsolation() {
	time.Sleep(time.Minute)
	if _, err := n.Ping(context.Background(), "b"); err != nil {
		n.s.Errorf("a ping behind a backlog of casts: %v", err)
	}
	for i := range uint64(20) {
		if _, err := n.Call(context.Background(), "b", "echo", numbered(i, burstWindow/80)); err != nil {
			n.s.Errorf("call %d behind a backlog of casts: %v", i, err)
			return
		}
	}
}
