package membership_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport"
)

func TestMeetFormsOneRing(t *testing.T) {
	standalone(t, 2, func(w *world) {
		w.meet("n1", "n2")
		if got := ids(w.Node("n2")); got != "n1 n2" {
			t.Errorf("the meeting is over, and the other side knows %q", got)
		}
		w.wantRing("n1 n2", "n1", "n2")
		a, b := w.Node("n1"), w.Node("n2")
		if !a.Ring().Equal(b.Ring()) || a.RingName() != b.RingName() || a.RingName() == "" {
			t.Errorf("n1 has ring %q, %v; n2 has %q, %v", a.RingName(), a.Ring().Weights(), b.RingName(), b.Ring().Weights())
		}
		if weight(a, "n2") != membership.DefaultWeight {
			t.Errorf("a node has the weight %d without being given one", weight(a, "n2"))
		}
	})
}

func TestMeetingIsTransitive(t *testing.T) {
	standalone(t, 4, func(w *world) {
		w.meet("n1", "n2")
		w.meet("n3", "n4")
		w.meet("n2", "n3")
		w.wantRing("n1 n2 n3 n4", "n1", "n2", "n3", "n4")
	})
}

// The JavaScript library permanently loses all but one of the nodes, because it treats
// each reply as older than the next meet.
func TestBackToBackMeetsFormOneRing(t *testing.T) {
	for round := range testenv.Size(6, 100, 100) {
		standalone(t, 8, func(w *world) {
			var meets []func()
			for i := 1; i < 8; i++ {
				meets = append(meets, func() { w.meet("n1", name(i)) })
			}
			if round%2 == 0 {
				together(meets...)
			} else {
				for _, meet := range meets {
					meet()
				}
			}
			w.wantRing("n1 n2 n3 n4 n5 n6 n7 n8", "n1", "n5", "n8")
		})
	}
}

func TestConcurrentMeetsWithOneNode(t *testing.T) {
	standalone(t, 8, func(w *world) {
		var meets []func()
		for i := 1; i < 8; i++ {
			meets = append(meets, func() { w.meet(name(i), "n1") })
		}
		together(meets...)
		w.wantRing("n1 n2 n3 n4 n5 n6 n7 n8", "n1", "n5", "n8")
	})
}

// Two rings merge whichever side initiates, and a concurrent change survives. The
// JavaScript library loses that change in one of four runs.
func TestMeetMergesRings(t *testing.T) {
	standalone(t, 6, func(w *world) {
		for _, pair := range []string{"n1 n2", "n2 n3", "n4 n5", "n5 n6"} {
			from, to, _ := strings.Cut(pair, " ")
			w.meet(from, to)
		}
		w.wantRing("n1 n2 n3", "n1", "n2", "n3")
		w.wantRing("n4 n5 n6", "n4", "n5", "n6")
		together(
			func() { w.meet("n1", "n4") },
			func() { w.meet("n6", "n3") },
			func() { w.ok("update", w.Node("n2").Update(w.Context(), membership.Node{ID: "n2", Weight: 7})) },
		)
		w.wantRing("n1 n2 n3 n4 n5 n6", "n1", "n2", "n3", "n4", "n5", "n6")
		if got := weight(w.Node("n6"), "n2"); got != 7 {
			t.Errorf("the weight that was changed during the meeting is %d, want 7", got)
		}
	})
}

func TestMeetBetweenMembersChangesNothing(t *testing.T) {
	ring(t, 3, func(w *world) {
		before := w.Node("n3").Clock()
		w.meet("n1", "n2")
		elapse(time.Minute)
		if after := w.Node("n3").Clock(); !after.Equal(before) {
			t.Errorf("the clock of the ring went from %v to %v", before, after)
		}
	})
}

// The JavaScript library reports no error, and keeps the connection open.
func TestMeetRejectsDifferentRingName(t *testing.T) {
	standalone(t, 2, func(w *world) {
		w.ok("join", w.Node("n1").Join(w.Context(), "one"))
		w.ok("join", w.Node("n2").Join(w.Context(), "other"))
		if err := w.Node("n1").Meet(w.Context(), "n2:7022"); !errors.Is(err, membership.ErrOtherRing) {
			t.Errorf("the meeting ended with %v", err)
		}
		w.wantRing("n1", "n1")
		w.wantRing("n2", "n2")
	})
}

func TestMeetErrorsNameTheCause(t *testing.T) {
	c := clustertest.Config{Node: func(c *membership.Config) {
		if c.ID == "n3" {
			c.Cookie = transport.NewCookie()
		}
	}}
	bubble(t, c, 0, func(w *world) {
		for i := range 4 {
			w.Add(name(i))
		}
		w.Partition("n4")
		start := time.Now()
		for addr, want := range map[string]string{
			"n2:1": "refused", "nowhere:7022": "no such host", "n3:7022": "cookie", "n4:7022": "deadline",
		} {
			err := w.Node("n1").Meet(w.Context(), addr)
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("meeting %s: got %v, want it to contain %q", addr, err, want)
			}
		}
		if took := time.Since(start); took > time.Minute {
			t.Errorf("the errors took %v", took)
		}
	})
}

func TestMeetHonorsContextDeadline(t *testing.T) {
	standalone(t, 2, func(w *world) {
		w.Partition("n2")
		ctx, cancel := context.WithTimeout(w.Context(), time.Second)
		defer cancel()
		start := time.Now()
		err := w.Node("n1").Meet(ctx, "n2:7022")
		if took := time.Since(start); !errors.Is(err, context.DeadlineExceeded) || took != time.Second {
			t.Errorf("a meeting with a second of time ended after %v with %v", took, err)
		}
	})
}

func TestJoinSetsRingName(t *testing.T) {
	standalone(t, 3, func(w *world) {
		w.ok("join", w.Node("n1").Join(w.Context(), "mine"))
		w.meet("n2", "n1")
		w.wantRing("n1 n2", "n1", "n2")
		if got := w.Node("n2").RingName(); got != "mine" {
			t.Errorf("after meeting a node of ring %q, the node is in %q", "mine", got)
		}
		err := w.Node("n2").Join(w.Context(), "another")
		if !errors.Is(err, membership.ErrJoined) || !strings.Contains(err.Error(), "'mine'") {
			t.Errorf("a member joined another ring: %v", err)
		}
	})
}
