package membership

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A busy node may find both a dead peer's last message and the link-down event in its
// mailbox. It must not treat that message as evidence of a new link.
func TestLastMessageOfDeadPeerIsNotNewLink(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		network, cookie := transporttest.New(1), transport.NewCookie()
		defer network.Close()
		start := func(id string) *Cluster {
			c, err := Start(t.Context(), Config{
				ID: id, Addr: id + ":7022", Cookie: cookie, Network: network.Host(id),
			})
			if err != nil {
				t.Fatal(err)
			}
			return c
		}
		a, b := start("a"), start("b")
		defer a.Close()
		if err := b.Meet(t.Context(), "a:7022"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)

		const delay = 20 * time.Millisecond
		network.Change(transporttest.Any, transporttest.Any, func(f *transporttest.Faults) { f.DelayMin, f.DelayMax = delay, delay })
		busy := make(chan struct{})
		a.do(func(*gossip, time.Time) { <-busy })
		synctest.Wait()
		a.do(func(*gossip, time.Time) {}) // queued ahead of b's message
		if err := b.Broadcast(t.Context(), "last words", nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * delay)
		network.Kill("b")
		b.Kernel().Abort()
		b.Close()
		time.Sleep(delay + delay/2) // the link is down, and b has not been redialed yet
		close(busy)

		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for e := range a.EventsSince(ctx, 0) {
			if e.Kind == Down {
				break
			}
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("a knows after %v that b died", took)
		}
	})
}
