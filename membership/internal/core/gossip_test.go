package core_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/message"
)

// sparseWorld returns an idle ring of 40 members, n00 to n39.
func sparseWorld(t *testing.T) *world {
	w := newWorld(t, core.Config{}, "n00")
	for i := 1; i < 40; i++ {
		w.join(fmt.Sprintf("n%02d", i))
	}
	w.run(20 * time.Second)
	return w
}

// join starts a node and makes it meet the world's first node.
func (w *world) join(name string) {
	w.t.Helper()
	w.start(name, effect.State{Rec: liveness.Rec{Node: name}})
	if err := w.meet(name, w.names[0]); err != nil {
		w.t.Fatal(err)
	}
}

// sent returns the number of messages of type M that are sent while f runs.
func sent[M message.Message](w *world, f func()) (count int) {
	w.loses = func(_ string, m message.Message) bool {
		if _, ok := m.(M); ok {
			count++
		}
		return false
	}
	f()
	w.loses = nil
	return count
}

// Calls between all members open a full mesh, which must not make a flood quadratic.
func TestFloodsSkipLinksOpenedOnDemand(t *testing.T) {
	w := sparseWorld(t)
	for i, a := range w.names {
		for _, b := range w.names[i+1:] {
			w.dial(a, 1, b, false)
		}
	}
	w.run(time.Second)
	for _, tt := range []struct {
		name      string
		perMember int
		change    func()
	}{
		{"update", 8, func() { _ = w.update("n03", "n04", 5) }},
		{"join", 3, func() { w.join("new") }},
	} {
		got := sent[*message.Rumor](w, func() { tt.change(); w.run(50 * time.Millisecond) })
		if want := tt.perMember * len(w.names); got > want {
			t.Errorf("one %s took %d rumors, want at most %d", tt.name, got, want)
		}
		w.agree(w.ring("n00"), w.names...)
	}
}

func TestOnlySoftUpdatesWait(t *testing.T) {
	w := sparseWorld(t)
	record := func(at, of string) *liveness.Rec {
		r, _ := w.nodes[at].Records().Get(of)
		return r
	}
	// Each false suspicion causes two floods, which soon use up the burst.
	suspect := func() {
		for i := range 20 {
			target, by := w.names[i], w.names[i+20]
			r := record(by, target)
			m := &message.Rumor{Ring: w.nodes[by].Identity(), Pass: message.PassAll, Accusations: []liveness.Accusation{
				{Target: target, UID: r.UID, Epoch: r.Epoch, Inc: r.Inc, From: by},
			}}
			m.Self, _ = w.nodes[by].Entries().Get(by)
			w.do("n00", func(n *member, out *effect.Output) { n.Receive(w.now, by, m, out) })
			w.run(20 * time.Millisecond)
		}
	}
	if got, want := sent[*message.Rumor](w, suspect), 8*8*len(w.names); got > want {
		t.Errorf("20 suspicions took %d rumors, want at most %d", got, want)
	}
	everywhere := func(what string, has func(at string) bool) {
		t.Helper()
		w.run(40 * time.Millisecond)
		if i := slices.IndexFunc(w.names, func(at string) bool { return w.running(at) != nil && !has(at) }); i >= 0 {
			t.Errorf("%s has not reached %s after 40 ms", what, w.names[i])
		}
	}
	w.do("n30", func(m *member, out *effect.Output) { m.SetMeta(w.now, "n30:1", "", []byte("x"), out) })
	everywhere("a change of metadata", func(at string) bool { return len(record(at, "n30").Meta) > 0 })
	_ = w.update("n31", "n32", 7)
	everywhere("a change of weight", func(at string) bool { return w.ring(at) == w.ring("n31") })
	w.kill("n33")
	everywhere("a crash", func(at string) bool { return record(at, "n33").Status == liveness.Down })
}

// A seed that lags behind receives every Meet several times.
func TestRepeatedMeetsGetTheTablesOnce(t *testing.T) {
	w := sparseWorld(t)
	welcomes, tables := 0, 0
	w.loses = func(_ string, m message.Message) bool {
		welcome, ok := m.(*message.Welcome)
		if !ok {
			return false
		}
		if welcomes++; len(welcome.Entries) > 0 {
			tables++
		}
		return welcomes < 4
	}
	w.join("new")
	if w.run(5 * time.Second); tables != 1 {
		t.Errorf("%d of %d welcomes carried the tables, want 1", tables, welcomes)
	}
	w.agree(w.ring("n00"), w.names...)
}

func TestBurstOfUrgentUpdatesOmitsPredecessors(t *testing.T) {
	w := sparseWorld(t)
	const updates = 12
	got := sent[*message.Rumor](w, func() {
		for i := range updates {
			w.do("n30", func(m *member, out *effect.Output) { m.SetMeta(w.now, "n30:1", "", []byte{byte(i)}, out) })
			w.run(20 * time.Millisecond)
		}
	})
	if want := 5 * updates * len(w.names); got > want {
		t.Errorf("%d updates took %d rumors, want at most %d", updates, got, want)
	}
	for _, at := range w.names {
		if r, _ := w.nodes[at].Records().Get("n30"); !slices.Equal(r.Meta, []byte{updates - 1}) {
			t.Errorf("%s has metadata %v, want the last update", at, r.Meta)
		}
	}
}

// A ring may have thousands of records of former members, which are not urgent.
func TestRecordsOfUnknownFormerMembersAreNotGossiped(t *testing.T) {
	for status, want := range map[liveness.Status]bool{liveness.Alive: true, liveness.Down: false, liveness.Left: false} {
		w := newWorld(t, core.Config{}, "a", "b", "c")
		w.must(w.meet("b", "a"))
		w.must(w.meet("c", "a"))
		w.run(10 * time.Second)

		gossiped := false
		w.loses = func(from string, m message.Message) bool {
			if rumor, ok := m.(*message.Rumor); ok && from == "a" {
				gossiped = gossiped || slices.ContainsFunc(rumor.Recs, func(r *liveness.Rec) bool { return r.Node == "gone" })
			}
			return false
		}
		rec := liveness.Boot(w.now, liveness.Rec{Node: "gone"}, w.rng)
		rec.Status = status
		self, _ := w.nodes["b"].Entries().Get("b")
		items := &message.Items{Ring: w.nodes["b"].Identity(), Self: self, Recs: []*liveness.Rec{&rec}}
		w.do("a", func(m *member, out *effect.Output) { m.Receive(w.now, "b", items, out) })
		w.run(time.Second)

		if !w.knows("a", "gone") || gossiped != want {
			t.Errorf("status %v: merged %t, gossiped %t; want true, %t", status, w.knows("a", "gone"), gossiped, want)
		}
	}
}
