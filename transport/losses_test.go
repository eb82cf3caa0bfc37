package transport_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/internal/testenv"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// Urgent requests overtake earlier ones, so unacknowledged casts must be tracked in wire order, not in the order of the Cast
// calls.
func TestLossReportsAccountForUrgentCasts(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		normal, urgent := record(w, b, "normal", -1), record(w, b, "urgent", -1)
		w.net.Set("a", "b", transporttest.Faults{Rate: 64 << 10, MSS: 1400})
		for range 2 { // the second write blocks on the full socket
			a.Cast(w.t.Context(), "b", "normal", transport.Message{Body: make([]byte, 60_000)})
			elapse(time.Millisecond)
		}
		for range 128 { // so these form one batch, with the urgent casts first
			a.Cast(w.t.Context(), "b", "normal", transport.Message{Body: make([]byte, 500)})
			a.Cast(w.t.Context(), "b", "urgent", transport.Message{Body: []byte("x"), Urgent: true})
		}
		for len(urgent.bodies()) < 128 {
		}
		w.net.Cut("a", "b")
		elapse(time.Minute)
		if lost, told := 130-len(normal.bodies()), reported(w, "a", "normal"); uint64(lost) > told {
			w.t.Errorf("%d casts to normal are lost, and %d were reported; %d to urgent, of which none is lost", lost, told, reported(w, "a", "urgent"))
		}
	})
}

// A large cast that only partly arrived is reported as lost.
func TestHalfALongCastIsReported(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		box, other := record(w, b, "box", -1), record(w, b, "other", -1)
		w.net.Set("a", "b", transporttest.Faults{Rate: 64 << 10, MSS: 1400})
		var err error
		var wait sync.WaitGroup
		wait.Go(func() {
			err = a.Cast(w.t.Context(), "b", "box", transport.Message{Body: make([]byte, 200<<10)})
		})
		elapse(time.Millisecond)
		for range 64 { // so that an ACK comes
			a.Cast(w.t.Context(), "b", "other", body("x"))
		}
		for len(other.bodies()) < 64 {
		}
		w.net.Cut("a", "b")
		elapse(time.Minute)
		wait.Wait()
		if len(box.bodies()) == 0 && err == nil && reported(w, "a", "box") == 0 {
			w.t.Error("the large cast was lost without an error or an event")
		}
	})
}

// A break just before or after the end of a large cast is reported exactly once: either by an error, which lets the cast be
// resent, or by an event.
func TestBreakAtTheEndOfALargeCastIsReportedOnce(t *testing.T) {
	for _, breakFirst := range []bool{true, false} {
		pair(t, func(w *world, a, b *transport.Kernel) {
			err := a.EndLongCast("b", "box", breakFirst)
			if told := reported(w, "a", "box"); (err != nil) != breakFirst || (told == 1) == breakFirst {
				w.t.Errorf("break before the end %v: the cast returns %v, and %d casts are reported", breakFirst, err, told)
			}
		})
	}
}

// A large queued cast that is interrupted by a break returns to the queue, and triggers a redial. It is then sent once, and not
// reported as Unconfirmed.
func TestRequeuedCastTriggersARedial(t *testing.T) {
	bubble(t, func(w *world) {
		a, b := w.start("a", nil), w.start("b", nil)
		box := record(w, b, "box", -1)
		w.net.Set("a", "b", transporttest.Faults{Rate: 1 << 20, MSS: 1400})
		w.net.Refuse("b")
		a.Know("b", "b:1")
		a.Cast(w.t.Context(), "b", "box", transport.Message{Body: make([]byte, 1<<20)})
		elapse(time.Second)
		w.net.Allow("b")
		a.DialNow("b")
		elapse(500 * time.Millisecond)
		w.net.Reset("a", "b")
		elapse(time.Minute)
		if n := a.Stats().QueuedCasts; n > 0 {
			p, _ := a.Peer("b")
			w.t.Errorf("a minute after the break %d casts are queued, and the node is not dialed: %+v", n, p)
		}
		if got, told := len(box.bodies()), reported(w, "a", "box"); got != 1 || told > 0 {
			w.t.Errorf("the cast arrived %d times, and was reported %d times", got, told)
		}
	})
}

// A large queued multicast that is interrupted by a break reaches none of its servers twice.
func TestQueuedLongMultiCastComesOnce(t *testing.T) {
	bubble(t, func(w *world) {
		a, b := w.start("a", nil), w.start("b", nil)
		var boxes []*recorder
		var names []string
		for i := range 4 {
			names = append(names, fmt.Sprint("box", i))
			boxes = append(boxes, record(w, b, names[i], -1))
		}
		w.net.Set("a", "b", transporttest.Faults{Rate: 1 << 20, MSS: 1400})
		w.net.Refuse("b")
		a.Know("b", "b:1")
		a.CastMulti(w.t.Context(), "b", names, transport.Message{Body: make([]byte, 400<<10)})
		elapse(time.Second)
		w.net.Allow("b")
		a.DialNow("b")
		elapse(600 * time.Millisecond)
		w.net.Reset("a", "b")
		elapse(time.Second)
		a.DialNow("b")
		a.Cast(w.t.Context(), "b", "box3", body("x"))
		elapse(time.Minute)
		for i, box := range boxes {
			long := 0
			for _, b := range box.bodies() {
				if len(b) > 1 {
					long++
				}
			}
			if told := reported(w, "a", names[i]); long > 1 || long == 0 && told == 0 {
				w.t.Errorf("%s got the cast %d times, and %d were reported", names[i], long, told)
			}
		}
	})
}

// Dropping a node while its queue is being flushed reports all unsent casts.
func TestDropReportsQueuedCasts(t *testing.T) {
	bubble(t, func(w *world) {
		a, b := w.start("a", nil), w.start("b", nil)
		box := record(w, b, "box", -1)
		w.net.Refuse("b")
		a.Know("b", "b:1")
		const n = 800
		for i := range n {
			a.Cast(w.t.Context(), "b", "box", transport.Message{Body: append(make([]byte, 10_000), fmt.Sprint(i)...)})
		}
		elapse(time.Second)
		w.net.Allow("b")
		w.net.Set("a", "b", transporttest.Faults{Rate: 1 << 20})
		a.DialNow("b")
		elapse(500 * time.Millisecond)
		a.Drop("b", false)
		elapse(time.Minute)
		if got, told, queued := len(box.bodies()), reported(w, "a", "box"), a.Stats().QueuedCasts; got+int(told) < n || queued > 0 {
			w.t.Errorf("of %d casts %d arrived, %d were reported, %d are in the queue of a node that was dropped", n, got, told, queued)
		}
	})
}

// A node that reconnects while its previous connection is being cleaned up must stay in the peer table.
func TestNodeIsKnownWhileItReconnects(t *testing.T) {
	net := transporttest.New(1)
	defer net.Close()
	var nodes []*transport.Kernel
	for _, id := range []string{"a", "b"} {
		k, err := transport.Start(t.Context(), transport.Config{ID: id, Addr: id + ":1", Cookie: cookie, Network: net.Host(id)})
		if err != nil {
			t.Fatal(err)
		}
		defer k.Close()
		nodes = append(nodes, k)
	}
	nodes[1].Register("echo", &echo{})
	for i := range testenv.Size(300, 3000, 3000) {
		if _, err := nodes[0].Connect(t.Context(), "b:1"); err != nil {
			continue // rejected as a duplicate: b still has the old link
		}
		if _, err := nodes[0].Call(t.Context(), "b", "echo", transport.Message{}); err != nil {
			t.Fatalf("round %d: connected, and then: %v", i, err)
		}
		nodes[0].Drop("b", true)
	}
}

// CallTimeout also applies while a call is blocked on flow control, whether its body is small or large.
func TestCallTimeoutCoversTheSending(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		record(w, b, "box", 0)
		w.net.Cut("a", "b")
		for _, size := range []int{8, 1 << 20} {
			for range 40 {
				go a.Call(w.t.Context(), "b", "box", transport.Message{Body: make([]byte, 60_000)})
			}
			elapse(time.Millisecond)
			start := time.Now()
			_, err := a.Call(w.t.Context(), "b", "box", transport.Message{Body: make([]byte, size)})
			if took := time.Since(start); took > a.CallTimeout()+100*time.Millisecond {
				w.t.Errorf("a call of %d bytes ends after %v: %v", size, took, err)
			}
		}
	})
}

// A cast has been taken from the queue when its link breaks, and the peer restarts at the same instant. The cast must still
// arrive before the other queued casts and before later ones.
func TestQueueKeepsItsOrderAcrossARestart(t *testing.T) {
	const sent = 8 // casts that fit in the first process's window, without its reserves
	for i := range 20 {
		for _, queued := range []int{sent + 1, sent + 4} { // one is about to be sent, with or without more behind it
			bubble(t, func(w *world) {
				a := w.start("a", nil)
				a.Know("b", "b:1")
				want := []string{}
				for n := range queued {
					if want = append(want, fmt.Sprintf("%050000d", n)); a.Cast(w.t.Context(), "b", "box", body(want[n])) != nil {
						w.t.Fatal("not queued")
					}
				}
				b := w.start("b", func(c *transport.Config) { c.Window = 512 << 10 })
				record(w, b, "box", 0)
				elapse(6 * time.Second)
				w.net.Cut("a", "b") // so that a does not see the close
				b.Abort()
				settle()
				w.net.Heal("a", "b")
				b = w.start("b", nil)
				box := record(w, b, "box", -1)
				w.connect(b, "a")
				for n := range 3 {
					want = append(want, fmt.Sprint("later ", n))
					a.Cast(w.t.Context(), "b", "box", body(want[queued+n]))
				}
				if got := box.bodies(); !slices.Equal(got, want[sent:]) || a.Stats().QueuedCasts > 0 {
					w.t.Errorf("round %d: %d casts arrived, want %d, or out of order; %d are queued", i, len(got), len(want)-sent, a.Stats().QueuedCasts)
				}
			})
		}
	}
}
