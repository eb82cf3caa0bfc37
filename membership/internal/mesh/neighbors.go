package mesh

import (
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/admission"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/merkle"
	"github.com/clusterluck/clusterluck/membership/internal/timer"
)

// circles is the number of circles in a sparse mesh. Each circle arranges the members in a
// different pseudorandom order, and a node links to its predecessor and successor on each. The
// resulting graph has a small diameter, and stays connected when many members fail.
const circles = 4

// neighbors holds the members to which a node links when the ring is too large for a full
// mesh.
type neighbors struct {
	sparse bool
	next   [circles]string // the successor on each circle
	prev   [circles]string // the predecessor on each circle
	ahead  [circles]uint64 // the distance to next
	behind [circles]uint64 // the distance to prev
}

// position returns a node's position on a circle, given the hash of its ID.
func position(place uint64, order int) uint64 {
	return merkle.Mix(place + uint64(order+1)*0x9e3779b97f4a7c15)
}

func (a *neighbors) has(id string) bool {
	for i := range circles {
		if a.next[i] == id || a.prev[i] == id {
			return true
		}
	}
	return false
}

// near reports whether this node should link to another: a neighbor, or a member without a
// record that is close enough to be one. The latter does not displace a neighbor. If it did,
// inserting many nodes before they start would leave a node without running neighbors.
func (m *Mesh) near(id string) bool {
	if m.replica.Seen(id) {
		return m.around.has(id)
	}
	at, place := m.positions(), merkle.Place(id)
	for i := range circles {
		d := position(place, i) - at[i]
		if m.around.next[i] == "" || d < m.around.ahead[i] || -d < m.around.behind[i] {
			return true
		}
	}
	return false
}

// invite opens links to nearby members that have no record. If they are running, they do not
// yet know that they are members.
func (m *Mesh) invite(now time.Time, out *effect.Output) {
	unseen := m.unseen
	m.unseen = nil
	for _, id := range unseen {
		if !m.replica.Present(id) {
			continue
		}
		v := admission.Contact(m.replica.Seen(id), m.near(id))
		m.cfg.Observer.Note("Contact", &v)
		if v.Action == admission.Link {
			m.want(now, id, out)
		}
	}
}

// inviteSoon schedules invite after a short delay, in which records in flight can arrive.
func (m *Mesh) inviteSoon(now time.Time) {
	m.next = timer.Earlier(m.next, now.Add(m.cfg.Period/4))
}

// consider makes a member that joined or returned a neighbor, if it is closer than a current
// one. If the mesh is still full, it switches to a sparse mesh.
func (m *Mesh) consider(now time.Time, id string, out *effect.Output) {
	if !m.around.sparse {
		m.around.sparse = true
		m.rearrange(now, "", out)
		return
	}
	if !m.replica.Seen(id) {
		m.unseen = append(m.unseen, id)
		m.inviteSoon(now)
		return
	}
	before := m.around
	m.offer(m.positions(), id)
	m.relink(now, before, out)
}

// positions returns this node's position on each circle.
func (m *Mesh) positions() (at [circles]uint64) {
	place := merkle.Place(m.replica.ID)
	for i := range at {
		at[i] = position(place, i)
	}
	return at
}

// offer makes a live member the neighbor on each circle where it is closer than the current
// one. at holds this node's positions.
func (m *Mesh) offer(at [circles]uint64, id string) {
	a, place := &m.around, merkle.Place(id)
	for i := range circles {
		d := position(place, i) - at[i]
		up, down := a.next[i] == "" || d < a.ahead[i], a.prev[i] == "" || -d < a.behind[i]
		if !up && !down {
			continue
		}
		if r, ok := m.replica.Record(id); !ok || r.Status >= liveness.Down || slices.Contains(m.foreignIDs, id) {
			return
		}
		if up {
			a.next[i], a.ahead[i] = id, d
		}
		if down {
			a.prev[i], a.behind[i] = id, -d
		}
	}
}

// rearrange updates the neighbors after a change of the member id. It considers a member that
// returned, and recomputes all neighbors, in O(members), if it lost one or id is empty. If the
// ring has shrunk to nine tenths of Config.Limit, it returns to a full mesh.
func (m *Mesh) rearrange(now time.Time, id string, out *effect.Output) {
	if e := m.replica.Entry(id); id != "" && e.Present(m.replica.Policy()) && !m.absent.Has(id) && !slices.Contains(m.foreignIDs, id) {
		m.consider(now, id, out)
		return
	}
	if m.replica.Size <= m.cfg.Limit*9/10 {
		m.around = neighbors{}
		m.wantAll(now, out)
		return
	}
	if id != "" && !m.around.has(id) {
		return
	}
	m.chooseNeighbors(now, out)
}

// chooseNeighbors computes all neighbors from scratch.
func (m *Mesh) chooseNeighbors(now time.Time, out *effect.Output) {
	before := m.around
	m.around = neighbors{sparse: true}
	at := m.positions()
	m.unseen = nil
	for e := range m.replica.Members() {
		switch id := e.Key(); {
		case id == m.replica.ID:
		case m.replica.Seen(id):
			m.offer(at, id)
		default:
			// The new neighbors may be farther away than this member.
			m.unseen = append(m.unseen, id)
		}
	}
	m.inviteSoon(now)
	m.relink(now, before, out)
}

// wantAll schedules a link to every other member.
func (m *Mesh) wantAll(now time.Time, out *effect.Output) {
	for e := range m.replica.Members() {
		if e.Key() != m.replica.ID {
			m.want(now, e.Key(), out)
		}
	}
}

// relink opens links to new neighbors and releases those to former ones, except links that a
// meeting is using.
func (m *Mesh) relink(now time.Time, before neighbors, out *effect.Output) {
	if m.around == before {
		return
	}
	for i := range circles {
		for _, id := range [...]string{m.around.next[i], m.around.prev[i]} {
			if id != "" {
				m.want(now, id, out)
			}
		}
	}
	for _, p := range slices.Clone(m.peers.active) {
		if p.wanted() && !m.near(p.ID) && !m.cfg.InUse(p.ID) {
			m.unwant(now, p.ID)
		}
	}
}
