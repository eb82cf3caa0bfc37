package mesh

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/eviction"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/membership/internal/replica/replicatest"
)

func newMesh(self string, members ...string) *Mesh {
	r := replicatest.New(self, members...)
	c := Config{Period: time.Second, Limit: 16, InUse: func(string) bool { return false }}
	m := New(c, r, eviction.NewAbsences(eviction.Config{}, r), rand.New(rand.NewPCG(1, 2)))
	m.Resume(replicatest.Start, new(effect.Output))
	return m
}

func TestPeerStates(t *testing.T) {
	m, now, out := newMesh("a", "a", "b"), replicatest.Start.Add(time.Minute), new(effect.Output)
	p := m.Peer("b")
	steps := []struct {
		name   string
		do     func()
		link   linkState
		intent intent
		trust  trust
	}{
		{"start", func() {}, unlinked, scheduled, unproven},
		{"first dial", func() { m.Tick(now, false, out) }, dialing, held, unproven},
		{"failed dial", func() { m.DialFailed(now, "b", out) }, unlinked, held, unproven},
		{"connection", func() { m.LinkUp(now, "b", out) }, linked, held, unproven},
		{"Hello", func() { p.NoteHello(m.replica.Ring) }, greeted, held, unproven},
		{"admitted entries", func() { m.Agree(now, "b") }, greeted, held, agreed},
		{"equal hash", func() { m.Confirm(now, p) }, greeted, held, confirmed},
		{"more entries", func() { m.Agree(now, "b") }, greeted, held, confirmed},
		{"NotMember", func() { m.Disagree("b") }, greeted, held, unproven},
		{"fork", func() { m.NoteFork(now, "b", out) }, greeted, held, forked},
		{"NotMember from a fork", func() { m.Disagree("b") }, greeted, held, forked},
		{"new connection", func() { m.LinkUp(now, "b", out) }, linked, held, unproven},
		{"no neighbor", func() { m.unwant(now, "b") }, linked, released, unproven},
		{"neighbor again", func() { m.want(now, "b", out) }, linked, held, unproven},
		{"no neighbor again", func() { m.unwant(now, "b") }, linked, released, unproven},
		{"stable membership", func() { m.Tick(now.Add(time.Second), false, out) }, linked, idle, unproven},
		{"end of the connection", func() { m.LinkDown(p) }, unlinked, idle, unproven},
	}
	for _, s := range steps {
		s.do()
		if p.link != s.link || p.intent != s.intent || p.trust != s.trust {
			t.Fatalf("%s: got link %d, intent %d, trust %d; want %d, %d, %d", s.name, p.link, p.intent, p.trust, s.link, s.intent, s.trust)
		}

		// The rules for forks see the state only through these facts.
		facts := m.Facts("b")
		up := s.link == linked || s.link == greeted
		if facts.Linked != up || facts.Forked != (s.trust == forked) || facts.Confirmed != (s.trust == confirmed) {
			t.Errorf("%s: got the facts %+v", s.name, facts)
		}
	}
}

// If only one end wanted a link, the other would keep closing it.
func TestNeighborsAreFewAndMutual(t *testing.T) {
	var ids []string
	for i := range 40 {
		ids = append(ids, fmt.Sprint("n", i))
	}
	meshes := make(map[string]*Mesh)
	for _, id := range ids {
		meshes[id] = newMesh(id, ids...)
	}
	for id, m := range meshes {
		if n := len(m.Peers()); !m.Sparse() || n < 2 || n > 2*circles {
			t.Errorf("%s wants %d links, want 2 to %d", id, n, 2*circles)
		}
		for _, p := range m.Peers() {
			if meshes[p.ID].Peer(id) == nil {
				t.Errorf("%s wants a link to %s, but not the reverse", id, p.ID)
			}
		}
	}
}

// A record can outlast its entry. It must not hide an inserted member, which has no record.
func TestInsertedMemberIsDialedDespiteLeftoverRecords(t *testing.T) {
	var ids []string
	for i := range 20 {
		ids = append(ids, fmt.Sprint("n", i))
	}
	for leftovers := range 3 {
		dialers := 0
		for _, id := range ids {
			m, now, out := newMesh(id, ids...), replicatest.Start, new(effect.Output)
			for i := range leftovers {
				rec := *m.replica.Detector.Self()
				rec.Node = fmt.Sprint("collected", i)
				m.replica.Detector.Learn(now, &rec, new(liveness.Output))
			}
			m.replica.Table.Set(replicatest.Entry("new", placement.Inserted))
			m.replica.Recount()
			m.Entered(now, "new", out)
			m.Tick(now.Add(time.Second), false, out)
			if p := m.Peer("new"); p != nil && p.wanted() {
				dialers++
			}
		}
		if dialers < 2 || dialers > 2*circles {
			t.Errorf("with %d leftover records, %d members dial the new one, want 2 to %d", leftovers, dialers, 2*circles)
		}
	}
}

func TestLinksOfCallsAreNotScanned(t *testing.T) {
	var ids []string
	for i := range 100 {
		ids = append(ids, fmt.Sprint("n", i))
	}
	m, now, out := newMesh(ids[0], ids...), replicatest.Start, new(effect.Output)
	neighbors := len(m.Peers())
	var distant string
	for _, id := range ids[1:] {
		m.LinkUp(now, id, out)
		m.Identify(id, true)
		if !m.near(id) {
			distant = id
		}
	}
	check := func(when string, want int) {
		t.Helper()
		m.Tick(now, false, out)
		if flooded, scanned := len(m.FloodLinks(now, 0)), len(m.peers.active); flooded != want || scanned != want {
			t.Errorf("%s: %d links are flooded and %d scanned, want %d", when, flooded, scanned, want)
		}
	}

	check("with all members linked", neighbors)
	m.Entered(now, distant, out)
	check("with a newcomer", neighbors+1)
	now = now.Add(newcomerFor * time.Second)
	check("once it has its own neighbors", neighbors)
}
