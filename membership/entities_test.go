package membership_test

import (
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/internal/sibling"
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
		cancel := sibling.Of(n).RegisterEntityHost(sibling.Host[membership.EntityStats]{Stats: func() membership.EntityStats { return room }})
		sibling.Of(n).RegisterEntityHost(sibling.Host[membership.EntityStats]{Stats: func() membership.EntityStats { return cart }})
		check(cart, room)
		cancel()
		cancel()
		check(cart)
	})
}

func TestEntityTotalsOutliveTheirHosts(t *testing.T) {
	bubble(t, clustertest.Config{}, 1, func(w *world) {
		n := w.Node("n1")
		stats := membership.EntityStats{Kind: "cart", Active: 5, Store: true, Commits: 7}
		host := sibling.Host[membership.EntityStats]{Stats: func() membership.EntityStats { return stats }}
		check := func(want membership.EntityStats) {
			w.Helper()
			if got := n.EntityTotals(); len(got) != 1 || got[0] != want {
				w.Errorf("EntityTotals() = %+v, want %+v", got, want)
			}
		}
		cancel := sibling.Of(n).RegisterEntityHost(host)
		check(stats)
		stats.Discarded = 5
		cancel()
		cancel()
		check(membership.EntityStats{Kind: "cart", Commits: 7, Discarded: 5})
		if got := n.Entities(); len(got) != 0 {
			w.Errorf("Entities() = %+v after the host closed", got)
		}
		sibling.Of(n).RegisterEntityHost(host)
		check(membership.EntityStats{Kind: "cart", Active: 5, Store: true, Commits: 14, Discarded: 10})
	})
}

func TestReportDiscardedEmitsOneEvent(t *testing.T) {
	bubble(t, clustertest.Config{Node: func(c *membership.Config) { c.Cookie = cookie }}, 1, func(w *world) {
		n := w.Node("n1")
		sibling.Of(n).ReportDiscarded("cart", 0, "no loss")
		sibling.Of(n).ReportDiscarded("cart", 70_000, "a cause")
		all, err := operator(w.T, w.Network(), transport.RoleObserver, n).Events(w.Context(), 0)
		got := slices.DeleteFunc(all, func(e membership.Event) bool { return e.Kind != membership.Discarded })
		if err != nil || len(got) != 1 || got[0].Node != "n1" || got[0].EntityKind != "cart" || got[0].Count != 70_000 || got[0].Why != "a cause" {
			w.Errorf("Events() = %+v, %v, want one loss of 70000 carts", got, err)
		}
	})
}

func TestStoreOutageHasOnePairOfEvents(t *testing.T) {
	ring(t, 1, func(w *world) {
		n := w.Node("n1")
		steps := []struct {
			kind, cause string
			want        membership.EventKind // empty for no event
		}{
			{"cart", "", ""},
			{"cart", "refused", membership.StoreFailed},
			{"cart", "timeout", ""},
			{"room", "refused", ""},
			{"cart", "", ""}, // room still fails
			{"room", "", membership.StoreRecovered},
			{"room", "disk full", membership.StoreFailed},
		}
		var want []membership.Event
		same := func(a, b membership.Event) bool { return a.Kind == b.Kind && a.Node == b.Node && a.Why == b.Why }
		for i, step := range steps {
			sibling.Of(n).ReportStoreFault(step.kind, step.cause)
			if step.want != "" {
				want = append(want, membership.Event{Kind: step.want, Node: "n1", Why: step.cause})
			}
			if got := events(n, membership.StoreFailed, membership.StoreRecovered); !slices.EqualFunc(got, want, same) {
				w.Fatalf("after step %d, got the events %+v, want %+v", i, got, want)
			}
		}
	})
}

func TestCensusListsHostsAndSilentMembers(t *testing.T) {
	bubble(t, clustertest.Config{Node: func(c *membership.Config) { c.Cookie = cookie }}, 4, func(w *world) {
		carts := []membership.EntityStats{{Kind: "cart", Active: 2}}
		for _, id := range []string{"n2", "n3"} {
			sibling.Of(w.Node(id)).RegisterEntityHost(sibling.Host[membership.EntityStats]{Stats: func() membership.EntityStats { return carts[0] }})
		}
		o := operator(w.T, w.Network(), transport.RoleObserver, w.Node("n1"))
		check := func(want ...membership.MemberEntities) {
			w.Helper()
			same := func(a, b membership.MemberEntities) bool {
				return a.Node == b.Node && slices.Equal(a.Kinds, b.Kinds) && (a.Error == "") == (b.Error == "")
			}
			if got, err := o.Census(w.Context()); err != nil || !slices.EqualFunc(got, want, same) {
				w.Errorf("Census() = %+v, %v, want %+v", got, err, want)
			}
		}

		// n1 and n4 host nothing.
		n2 := membership.MemberEntities{Node: "n2", Kinds: carts}
		n3 := membership.MemberEntities{Node: "n3", Kinds: carts}
		check(n2, n3)

		// n4 is not down yet, and might have started a host.
		w.Partition("n4")
		check(n2, n3, membership.MemberEntities{Node: "n4", Error: "any reason"})
	})
}
