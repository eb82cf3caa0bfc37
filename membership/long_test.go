package membership_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
)

// Gossip can exceed the size of one message, for example after many nodes with long names
// were inserted on one side of a partition, or when a new node joins such a ring.
func TestOversizedGossipIsSplitAndDelivered(t *testing.T) {
	standalone(t, 3, func(w *world) {
		w.meet("n1", "n2")
		w.Partition("n2")
		nodes := make([]membership.Node, 600)
		for i := range nodes {
			id := fmt.Sprintf("orders-%d.%s", i, strings.Repeat("production.", 16))
			nodes[i] = membership.Node{ID: id, Addr: id + ":7022"}
		}
		w.ok("insert", w.Node("n1").Insert(w.Context(), nodes...))
		elapse(20 * time.Second)
		w.Heal()
		elapse(time.Minute)
		w.meet("n3", "n1")
		elapse(5 * time.Second)
		for _, id := range []string{"n2", "n3"} {
			if n := len(w.Node(id).Members()); n != len(nodes)+3 {
				w.Errorf("%s knows %d members, want %d", id, n, len(nodes)+3)
			}
		}
	})
}

// A single entry can also exceed the limit, if its node has left and rejoined thousands of
// times. It cannot be split, so it is sent as a stream.
func TestOversizedEntryIsStreamed(t *testing.T) {
	defer membership.SetBodyMax(40)() // smaller than any entry
	ring(t, 3, func(w *world) {
		w.leave("n3")
		w.wantRing("n1 n2", "n1", "n2")
		w.meet("n3", "n1")
		w.ok("update", w.Node("n2").Update(w.Context(), membership.Node{ID: "n3", Weight: 9}))
		w.WaitAgree()
		if m, _ := w.Node("n1").Member("n3"); m.Weight != 9 {
			t.Errorf("n1 gives n3 the weight %d, want 9", m.Weight)
		}
	})
}

// An oversized broadcast must return an error, not be dropped silently.
func TestBroadcastSizeLimit(t *testing.T) {
	ring(t, 2, func(w *world) {
		for _, n := range []int{membership.MaxBroadcast, membership.MaxBroadcast + 1} {
			err := w.Node("n1").Broadcast(w.Context(), "", make([]byte, n))
			elapse(time.Second)
			heard := 0
			for _, e := range events(w.Node("n2"), membership.Message) {
				if len(e.Body) == n {
					heard++
				}
			}
			if fits := n <= membership.MaxBroadcast; fits != (heard == 1) || fits != (err == nil) || err != nil && !errors.Is(err, transport.ErrTooLarge) {
				w.Errorf("%d bytes: delivered %d times, error %v", n, heard, err)
			}
		}
	})
}
