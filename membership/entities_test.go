package membership_test

import (
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport"
)

func TestObserversSeeEntitiesByKind(t *testing.T) {
	bubble(t, clustertest.Config{Node: func(c *membership.Config) { c.Cookie = cookie }}, 1, func(w *world) {
		n := w.Node("n1")
		o := operator(w.T, w.Network(), transport.RoleObserver, n)
		check := func(want ...membership.EntityStats) {
			w.Helper()
			if got, err := o.Entities(w.Context()); err != nil || !slices.Equal(got, want) {
				w.Errorf("Entities() = %v, %v, want %v", got, err, want)
			}
			if s, err := o.State(w.Context()); err != nil || s.EntityKinds != len(want) {
				w.Errorf("State() = %+v, %v, want %d kinds", s, err, len(want))
			}
		}
		check()
		room, cart := membership.EntityStats{Kind: "room", Active: 1}, membership.EntityStats{Kind: "cart", MovedIn: 2}
		cancel := n.ReportEntities(func() membership.EntityStats { return room })
		n.ReportEntities(func() membership.EntityStats { return cart })
		check(cart, room)
		cancel()
		cancel()
		check(cart)
	})
}
