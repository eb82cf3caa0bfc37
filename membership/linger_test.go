package membership_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// The node's side loses the fork while the node is stopping. The ring of that side is void, so the node must join the other.
func TestNodeThatYieldsInAForkDoesNotRouteByItsLastRing(t *testing.T) {
	withSubject(t, func(w *world, s subject) {
		w.Network().Cut("subject", transporttest.Any)
		elapse(time.Minute)
		w.ok("evict", w.Node("n1").Evict(w.Context(), s.ID()))
		w.ok("evict", s.Evict(w.Context(), "n1"))
		w.ok("evict", s.Evict(w.Context(), "n2"))
		w.Network().Heal("subject", transporttest.Any)

		s.steps.KeepLastRing()
		w.ok("meet", w.Node("n1").Meet(w.Context(), s.Addr()))
		elapse(settlesIn)
		if s.Out() || s.Ring().Len() != 3 || len(events(s.Cluster, membership.Ousted)) == 0 {
			w.Errorf("the node routes by a ring of %d, want the other side's of 3: %+v", s.Ring().Len(), s.State())
		}
	})
}

// Another process has the ID now, so the former one must not pass for the member that it was.
func TestNodeThatHasGivenUpItsIDDoesNotRouteByItsLastRing(t *testing.T) {
	withSubject(t, func(w *world, s subject) {
		n1 := w.Node("n1")
		w.Network().Cut("subject", transporttest.Any)
		elapse(time.Minute)
		w.ok("evict", n1.Evict(w.Context(), s.ID()))
		twin := w.startExtra(context.Background(), s.config(s.ID(), "twin"))
		w.ok("meet", twin.Meet(w.Context(), n1.Addr()))
		elapse(10 * time.Second)
		w.Network().Heal("subject", transporttest.Any)
		elapse(time.Minute)
		w.ok("close", twin.Close())
		elapse(time.Minute)
		if err := s.CheckRouting(); !errors.Is(err, membership.ErrIDGivenUp) {
			w.Fatalf("the former process reports %v, want ErrIDGivenUp", err)
		}

		_, _ = s.Leave(w.Context()) // no member acknowledges it
		s.steps.KeepLastRing()
		elapse(time.Second)
		if err := s.CheckRouting(); !errors.Is(err, membership.ErrOut) {
			w.Errorf("in its stop, the former process reports %v, want ErrOut", err)
		}
	})
}
