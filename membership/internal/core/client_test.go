package core

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
)

// A large table arrives in pages, and its buckets in parts. A client must not publish a ring that
// lacks a lost part, and must recover from the loss.
func TestClientLoadsALargeTableInParts(t *testing.T) {
	for _, lost := range []int{0, 1, 2, 3, 50, 51, 52, 400, 401} {
		now, rng := time.Unix(1e9, 0), rand.New(rand.NewPCG(1, 2))
		var up, down Output
		n := New(now, Config{}, State{Rec: liveness.Rec{Node: "a", Addr: "a:1"}}, rng, &down)
		members := make([]Member, 600)
		for i := range members {
			members[i] = Member{ID: fmt.Sprint("m", i), Addr: "m:1"}
		}
		n.Insert(now, members, &down)
		c := NewClient(now, Config{}, "$c", "", rng)
		c.LinkUp(now, "a", &up)
		c.Rejoin(now, "a", &up)
		parts := 0
		var deliver func(Message)
		deliver = func(m Message) {
			if split := Split(m); split != nil {
				for _, part := range split {
					deliver(part)
				}
			} else if parts++; parts != lost {
				c.Receive(now, "a", m, &up)
			}
			if got := c.Tables().Entries().Len(); got != 0 && got != n.Entries().Len() {
				t.Fatalf("without part %d, the client published %d of %d entries", lost, got, n.Entries().Len())
			}
		}
		for range 100 {
			now, down = now.Add(100*time.Millisecond), Output{}
			c.Tick(now, &up)
			for _, s := range up.Sends {
				n.Receive(now, "$c", s.Msg, &down)
			}
			up = Output{}
			n.tickPush(now, &down)
			for _, s := range down.Sends {
				deliver(s.Msg)
			}
		}
		if c.Loading() || c.Tables().Digest() != n.Digest() {
			t.Errorf("without part %d, the client has %d of %d entries", lost, c.Tables().Entries().Len(), n.Entries().Len())
		}
	}
}
