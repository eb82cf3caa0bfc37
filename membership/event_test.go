package membership_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
)

// The events cover the JavaScript library's process, conflict, leave, close and flushing,
// and changes that it does not report.
func TestEachChangeEmitsEvent(t *testing.T) {
	ring(t, 4, func(w *world) {
		n1, n4 := w.Node("n1"), w.Node("n4")
		var seen uint64
		told := func(want string) {
			t.Helper()
			w.WaitAgree()
			ctx, cancel := context.WithTimeout(w.Context(), time.Millisecond)
			defer cancel()
			var got []string
			for e := range n1.EventsSince(ctx, seen) {
				seen = e.Seq
				got = append(got, strings.TrimSpace(fmt.Sprintf("%s %s %s %s", e.Kind, e.Node, e.By, e.Reason)))
			}
			if !slices.Contains(got, want) {
				t.Errorf("n1 emitted %q, want %q", got, want)
			}
		}
		told("entered n4 n4 met")
		w.ok("insert", w.Node("n2").Insert(w.Context(), node("x", 0)))
		told("entered x n2 inserted")
		w.ok("update", w.Node("n2").Update(w.Context(), membership.Node{ID: "n3", Weight: 9}))
		told("reweighted n3 n2 updated")
		w.ok("remove", n4.Remove(w.Context(), "x"))
		told("exited x n4 removed")
		w.ok("change metadata", n4.SetMeta(w.Context(), map[string]string{"load": "high"}))
		elapse(time.Second)
		told("changed n4")
		w.Kill("n3")
		told("down n3")
		w.Restart("n3")
		told("up n3")
		w.ok("close", w.Node("n3").Close())
		told("stopped n3")
		w.leave("n4")
		told("exited n4 n4 left")
		w.ok("remove", w.Node("n2").Remove(w.Context(), "n1"))
		told("ousted n1 n2 removed")
	})
}

func TestEventsAreSequentialAndEndOnClose(t *testing.T) {
	ring(t, 2, func(w *world) {
		c := w.Node("n1")
		read := make(chan error, 1)
		go func() {
			last := uint64(0)
			for e := range c.EventsSince(context.Background(), 0) {
				if e.Seq != last+1 {
					read <- fmt.Errorf("event %d follows event %d", e.Seq, last)
					return
				}
				last = e.Seq
			}
			if last == 0 {
				read <- errors.New("there were none")
				return
			}
			read <- nil
		}()
		w.Kill("n2")
		w.WaitAgree()
		w.ok("close", c.Close())
		w.ok("read events until the node is closed", <-read)
		if len(events(c, membership.Down)) != 1 {
			t.Error("the retained events are not readable after Close")
		}
	})
}

func TestLaggingReaderGetsResync(t *testing.T) {
	standalone(t, 1, func(w *world) {
		c := w.Node("n1")
		for i := range 5000 {
			w.ok("update", c.Update(w.Context(), membership.Node{ID: "n1", Weight: 1 + i%2}))
		}
		var got []membership.Event
		for e := range c.EventsSince(w.Context(), 10) {
			if got = append(got, e); len(got) == 2 {
				break
			}
		}
		if gone := got[0]; gone.Kind != membership.Resync || gone.From != 11 || gone.Seq < 900 || gone.Seq > 1000 {
			t.Errorf("a reader that is 5000 events behind gets %+v", gone)
		}
		if next := got[1]; next.Kind != membership.Reweighted || next.Seq != got[0].Seq+1 {
			t.Errorf("after events to %d that are gone comes %+v", got[0].Seq, next)
		}
	})
}

// A reader may reconnect to a process that has restarted, and whose sequence numbers start
// at 1 again.
func TestReaderFromBeforeRestartGetsResync(t *testing.T) {
	ring(t, 2, func(w *world) {
		c := w.Node("n1")
		o := membership.Operator{Kernel: w.Node("n2").Kernel(), Node: "n1"}
		events, err := o.Events(w.Context(), 500)
		if err != nil || len(events) < 2 || events[0].Kind != membership.Resync || events[1].Seq != 1 {
			t.Errorf("after number 500 come %+v, error %v", events, err)
		}
		ctx, cancel := context.WithTimeout(w.Context(), 10*time.Second)
		defer cancel()
		var kinds []membership.EventKind
		for e := range c.EventsSince(ctx, 500) {
			if kinds = append(kinds, e.Kind); len(kinds) == 1 {
				w.ok("update", c.Update(ctx, membership.Node{ID: "n2", Weight: 9}))
			}
		}
		if kinds[0] != membership.Resync || kinds[len(kinds)-1] != membership.Reweighted || len(kinds) < 3 {
			t.Errorf("after number 500 come %v", kinds)
		}
	})
}

// The event log is bounded in bytes as well as in count, so large broadcasts do not pile
// up in a quiet cluster.
func TestEventLogBoundsBroadcastBytes(t *testing.T) {
	const size, kept = 50 << 10, 8 << 20
	ring(t, 2, func(w *world) {
		before := testenv.Heap()
		for range 4 * kept / size {
			w.ok("broadcast", w.Node("n1").Broadcast(w.Context(), "topic", make([]byte, size)))
			elapse(time.Second)
		}
		elapse(2 * time.Minute)
		if grown := testenv.Heap() - before; grown > kept*5/4 {
			t.Errorf("messages of %d bytes take %d of n2, want some %d", 4*kept, grown, kept)
		}
		told, first := 0, membership.Event{}
		ctx, cancel := context.WithTimeout(w.Context(), time.Second)
		defer cancel()
		for e := range w.Node("n2").EventsSince(ctx, 0) {
			if told++; told == 1 {
				first = e
			}
		}
		if first.Kind != membership.Resync || told < kept/size || told > kept/size+2 {
			t.Errorf("a reader that missed some gets %d events, first %s", told, first.Kind)
		}
	})
}

// A node that joins a ring of thousands retains an event for each member, for readers that
// start late.
func TestRetainedEventsAreCompact(t *testing.T) {
	const kept, most = 4096, 100 // most is in bytes per event; an expanded Event takes 176
	standalone(t, 1, func(w *world) {
		c := w.Node("n1")
		before := testenv.Heap()
		for i := range kept {
			w.ok("update", c.Update(w.Context(), membership.Node{ID: "n1", Weight: 1 + i%2}))
		}
		if grown := testenv.Heap() - before; grown > kept*most {
			t.Errorf("%d events take %d bytes, want at most %d each", kept, grown, most)
		}
	})
}

// A broadcast causes one event on each member, including a member that is cut off for a
// few seconds.
func TestBroadcastsReachEachMemberOnce(t *testing.T) {
	ring(t, 5, func(w *world) {
		w.Partition("n4")
		for i := range 10 {
			w.ok("broadcast", w.Node("n2").Broadcast(w.Context(), "greeting", []byte{byte(i)}))
		}
		w.Heal()
		w.WaitAgree()
		elapse(15 * time.Second)
		for _, c := range w.Nodes() {
			var got []byte
			for _, e := range events(c, membership.Message) {
				if e.Topic != "greeting" || e.By != "n2" {
					t.Errorf("%s got %+v", c.ID(), e)
				}
				got = append(got, e.Body...)
			}
			slices.Sort(got)
			if want := "\x00\x01\x02\x03\x04\x05\x06\x07\x08\x09"; c.ID() != "n2" && string(got) != want {
				t.Errorf("%s got the broadcasts %v", c.ID(), got)
			}
		}
		alone := w.Add("alone")
		if err := alone.Broadcast(w.Context(), "greeting", nil); !errors.Is(err, membership.ErrAlone) {
			t.Errorf("Broadcast on a standalone node returned %v, want ErrAlone", err)
		}
	})
}

// A broadcast may be retransmitted for seconds after the call has returned.
func TestBroadcastCopiesItsBuffer(t *testing.T) {
	ring(t, 2, func(w *world) {
		buffer := []byte("first")
		w.ok("broadcast", w.Node("n1").Broadcast(w.Context(), "", buffer))
		copy(buffer, "other")
		w.Restart("n2") // it loses the broadcast, and must fetch it again
		elapse(9 * time.Second)
		if got := events(w.Node("n2"), membership.Message); len(got) != 1 || string(got[0].Body) != "first" {
			t.Errorf("n2 got %+v", got)
		}
	})
}

func TestSetMetaIsVisibleLocallyOnReturn(t *testing.T) {
	standalone(t, 1, func(w *world) {
		c := w.Node("n1")
		for i := range 1000 {
			want := fmt.Sprint(i)
			w.ok("change metadata", c.SetMeta(w.Context(), map[string]string{"i": want}))
			if m, _ := c.Member("n1"); m.Meta["i"] != want {
				t.Fatalf("right after it was set to %s the metadata is %v", want, m.Meta)
			}
		}
	})
}

func TestMetadataReachesAllMembers(t *testing.T) {
	ring(t, 3, func(w *world) {
		w.ok("change metadata", w.Node("n2").SetMeta(w.Context(), map[string]string{"role": "storage"}))
		w.WaitAgree()
		elapse(2 * time.Second)
		for _, c := range w.Nodes() {
			if m, _ := c.Member("n2"); m.Meta["role"] != "storage" {
				t.Errorf("%s has of n2 the metadata %v", c.ID(), m.Meta)
			}
		}
		long := map[string]string{"text": strings.Repeat("x", 2000)}
		if err := w.Node("n2").SetMeta(w.Context(), long); !errors.Is(err, membership.ErrConfig) {
			t.Errorf("metadata of 2000 bytes: %v", err)
		}
	})
}

func TestWhyListsOperationsAndEvidence(t *testing.T) {
	ring(t, 3, func(w *world) {
		w.ok("update", w.Node("n1").Update(w.Context(), membership.Node{ID: "n3", Weight: 9}))
		w.Kill("n3")
		w.WaitAgree()
		why := w.Node("n2").Why("n3")
		if len(why.Operations) != 1 || why.Operations[0].By != "n1" || why.Operations[0].Weight != 9 || !why.Operations[0].Holds {
			t.Errorf("Why lists the operations %+v for n3", why.Operations)
		}
		if last := why.Evidence[len(why.Evidence)-1]; !why.Present || why.Status != membership.StatusDown || last.Kind != membership.Down || last.Why == "" {
			t.Errorf("n3 is %s because of %+v", why.Status, last)
		}
	})
}

func TestPlanCommitAndRevert(t *testing.T) {
	ring(t, 3, func(w *world) {
		c := w.Node("n1")
		before := c.Ring()
		p, err := c.Plan(membership.Changes{Remove: []string{"n2"}, Insert: []membership.Node{node("x", 5)}})
		w.ok("plan", err)
		if !c.Ring().Equal(before) {
			t.Error("a plan changed the ring")
		}
		w.ok("commit", p.Commit(w.Context()))
		w.wantRing("n1 n3 x", "n1", "n3")
		if err := p.Commit(w.Context()); !errors.Is(err, membership.ErrChanged) {
			t.Errorf("a plan for another ring: %v", err)
		}
		w.ok("revert", p.Revert(w.Context()))
		w.wantRing("n1 n2 n3", "n1", "n2", "n3")
		if after := c.Ring(); !after.Equal(before) {
			t.Errorf("the ring was %v, and is %v", before.Weights(), after.Weights())
		}
	})
}
