package membership_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// spent returns the network traffic during f.
func (w *world) spent(f func()) (segments, bytes int) {
	before := w.Network().Stats(transporttest.Any, transporttest.Any)
	f()
	after := w.Network().Stats(transporttest.Any, transporttest.Any)
	return after.Segments - before.Segments, after.Bytes - before.Bytes
}

// The JavaScript library sends its whole ring once a second, whether or not it has
// changed.
func TestIdleCostDoesNotGrowWithTheRing(t *testing.T) {
	for _, nodes := range []int{4, 16} {
		ring(t, nodes, func(w *world) {
			elapse(30 * time.Second)
			before := w.Node("n1").Clock()
			_, bytes := w.spent(func() { elapse(20 * time.Second) })
			if rate := bytes / 20 / nodes; rate > 130 { // one encrypted ping and its ack
				t.Errorf("each of %d idle nodes sends %d bytes a second", nodes, rate)
			}
			if after := w.Node("n1").Clock(); !after.Equal(before) {
				t.Errorf("the clock of an idle ring went from %v to %v", before, after)
			}
		})
	}
}

// The JavaScript library sends each insertion to every node several times, together with
// the whole ring.
func TestChangeIsSentOncePerMember(t *testing.T) {
	const nodes = 12
	ring(t, nodes, func(w *world) {
		elapse(30 * time.Second)
		idle, _ := w.spent(func() { elapse(100 * time.Millisecond) })
		segments, bytes := w.spent(func() {
			w.ok("update", w.Node("n1").Update(w.Context(), membership.Node{ID: "n2", Weight: 9}))
			elapse(100 * time.Millisecond)
		})
		if segments -= idle; segments > 2*nodes || bytes > 1000*nodes {
			t.Errorf("one change among %d nodes is sent in %d pieces, of %d bytes", nodes, segments, bytes)
		}
	})
}

// The JavaScript library queues up to 1024 old rings for a node that is down, and sends
// them all when it returns.
func TestNoGossipIsQueuedForDownMembers(t *testing.T) {
	ring(t, 3, func(w *world) {
		w.Kill("n3")
		w.WaitAgree()
		for i := range 100 {
			w.ok("update", w.Node("n1").Update(w.Context(), membership.Node{ID: "n2", Weight: 1 + i}))
		}
		elapse(time.Minute)
		if p, _ := w.Node("n1").Kernel().Peer("n3"); p.Queued > 0 {
			t.Errorf("%d messages wait for a node that is down", p.Queued)
		}
		w.Restart("n3")
		w.WaitAgree()
		if got := weight(w.Node("n3"), "n2"); got != 100 {
			t.Errorf("when it is back it has the weight %d", got)
		}
	})
}

// The ring is too large for a full mesh.
func TestRingWithSparseMesh(t *testing.T) {
	nodes := testenv.Size(20, 30, 30)
	ring(t, 1, func(w *world) {
		var meets []func()
		for i := 2; i <= nodes; i++ {
			id := fmt.Sprintf("n%d", i)
			w.Add(id)
			meets = append(meets, func() { w.meet(id, "n1") })
		}
		together(meets...)
		w.WaitAgree()
		for _, c := range w.Nodes() {
			if got := len(c.Members()); got != nodes {
				t.Errorf("%s has %d members", c.ID(), got)
			}
		}
		elapse(time.Minute)
		w.ok("broadcast", w.Node("n3").Broadcast(w.Context(), "greeting", nil))
		elapse(time.Second)
		for _, c := range w.Nodes() {
			if got := len(events(c, membership.Message)); c.ID() != "n3" && got != 1 {
				t.Errorf("%s got one broadcast %d times", c.ID(), got)
			}
		}
		if took := w.since(func() { w.Kill("n7", "n9") }); took > 10*time.Second {
			t.Errorf("two crashes were detected by all after %v", took)
		}
	})
}

func TestMeshLimitDeterminesLinkCount(t *testing.T) {
	for limit, want := range map[int]int{0: 8, 20: 19} {
		config := clustertest.Config{Node: func(c *membership.Config) { c.Dir, c.MeshLimit = "", limit }}
		bubble(t, config, 20, func(w *world) {
			elapse(2 * time.Minute) // idle links to non-neighbors close
			for _, c := range w.Nodes() {
				links := 0
				for _, p := range c.Kernel().Peers() {
					if p.Connected {
						links++
					}
				}
				if links > want || limit > 0 && links < want {
					t.Errorf("with limit %d %s has %d links, want %d", limit, c.ID(), links, want)
				}
			}
		})
	}
}
