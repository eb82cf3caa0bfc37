package mesh

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/admission"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/eviction"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/replica"
	"github.com/clusterluck/clusterluck/membership/internal/timer"
)

// A Config holds the parameters of a mesh.
type Config struct {
	Period time.Duration // Period is the probe interval.
	Limit  int           // Limit is the size of the largest ring that uses a full mesh.

	// InUse reports whether a meeting is using the link to a node, which must then stay wanted.
	InUse func(id string) bool

	Observer admission.Observer // Observer receives the verdicts of [admission.Contact].
}

// A Mesh is the state of one node's links. It is not safe for concurrent use.
type Mesh struct {
	cfg     Config
	replica *replica.Replica
	absent  *eviction.Absences
	rng     *rand.Rand

	peers      peers
	around     neighbors
	foreignIDs []string  // listed members that are in another ring
	next       time.Time // when openLinks must run next
	calm       time.Time // when a member last entered or exited
	unseen     []string  // members that had no liveness record, and await [Mesh.invite]
}

// New returns a mesh without links. It records in absent the members that go down and return.
func New(c Config, r *replica.Replica, absent *eviction.Absences, rng *rand.Rand) *Mesh {
	return &Mesh{cfg: c, replica: r, absent: absent, rng: rng}
}

// Resume schedules the links of a restored table in one pass, which is much cheaper than adding
// the members one by one.
func (m *Mesh) Resume(now time.Time, out *effect.Output) {
	for r := range m.replica.Detector.Records().All() {
		if r.Status >= liveness.Down && m.replica.Present(r.Node) {
			m.absent.Add(now, r)
		}
	}
	if m.replica.Size <= m.cfg.Limit {
		m.wantAll(now, out)
		return
	}
	m.chooseNeighbors(now, out)
}

// Reset closes all links except those to the nodes in keep, and forgets the ring. The peers stay
// until the driver reports the end of their links.
func (m *Mesh) Reset(keep []string, out *effect.Output) {
	old := m.peers.list
	*m = *New(m.cfg, m.replica, m.absent, m.rng)
	for _, p := range old {
		if !slices.Contains(keep, p.ID) && (p.Up() || p.kept()) {
			out.Link(effect.Drop, p.ID, "")
		}
		if p.Up() {
			*m.peers.make(p.ID) = Peer{ID: p.ID, Unidentified: true, link: p.link, ring: p.ring}
			m.peers.up++
		}
	}
}

// Peer returns the peer with the given ID, or nil.
func (m *Mesh) Peer(id string) *Peer { return m.peers.get(id) }

// Peers returns the peers in ascending order. The caller must not modify the slice.
func (m *Mesh) Peers() []*Peer { return m.peers.list }

// Links returns the number of open links.
func (m *Mesh) Links() int { return m.peers.up }

// Sparse reports whether the node links only to its neighbors. A ring that has grown above
// Config.Limit stays sparse until it shrinks to nine tenths of that.
func (m *Mesh) Sparse() bool { return m.around.sparse }

// Pick returns a random peer that satisfies ok, or nil if there is none.
func (m *Mesh) Pick(ok func(*Peer) bool) *Peer {
	var picked *Peer
	seen := 0
	for _, p := range m.peers.list {
		if ok(p) {
			seen++
			if m.rng.IntN(seen) == 0 {
				picked = p
			}
		}
	}
	return picked
}

// Isolated reports whether the node reaches no other member: it has no link to a node
// that is in its ring, has confirmed that on the link, and is not down. A standalone node
// is isolated, and so is one that has just restored its ring from disk, whatever its
// saved records claim.
func (m *Mesh) Isolated() bool {
	return !slices.ContainsFunc(m.peers.list, func(p *Peer) bool {
		if !p.Member() || !m.replica.Present(p.ID) {
			return false
		}
		r, ok := m.replica.Record(p.ID)
		return ok && r.Status < liveness.Down
	})
}

// Send sends a message to a node.
func (m *Mesh) Send(to string, msg message.Message, out *effect.Output) {
	if m.replica.HasUnshared() {
		m.noteSent(to, msg)
	}
	out.Send(to, msg)
}

// noteSent forgets the unshared changes if the receiver of msg may merge them.
func (m *Mesh) noteSent(to string, msg message.Message) {
	switch msg.(type) {
	case *message.Rumor, *message.Items, *message.Meet, *message.Welcome:
		if p := m.peers.get(to); p == nil || p.epoch <= m.replica.Ring.Epoch {
			m.replica.NoteShared()
		}
	}
}

// LinkUp records a new link to a node, and greets it.
func (m *Mesh) LinkUp(now time.Time, node string, out *effect.Output) {
	p := m.peers.make(node)
	m.settled(now, p)
	if !p.Up() {
		m.peers.up++
	}
	p.link, p.trust, p.Unidentified = linked, unproven, true
	p.Differs, p.ring, p.epoch = message.Digest{}, message.Identity{}, 0
	p.welcomed, p.foreign = false, false
	m.Greet(node, out)
	if p.intent == scheduled {
		m.keep(p, out)
	}
	p.greetedAt, p.helloBackoff = now, m.cfg.Period
	m.next = timer.Earlier(m.next, now.Add(m.cfg.Period))
}

// LinkDown records that the link to a peer has ended. The caller must then call [Mesh.Forget].
func (m *Mesh) LinkDown(p *Peer) {
	p.link, p.Differs = unlinked, message.Digest{}
	m.peers.up--
}

// Forget deletes a peer that has no link, and needs none.
func (m *Mesh) Forget(node string) { m.peers.forget(node) }

// DialFailed records that a node could not be reached.
func (m *Mesh) DialFailed(now time.Time, node string, out *effect.Output) {
	if p := m.peers.get(node); p != nil {
		m.settled(now, p)
	}
	m.ClearForeign(now, node, out) // its ring is unknown again
	if p := m.peers.get(node); p != nil && p.intent == scheduled {
		m.keep(p, out)
	}
}

// Deadline returns when [Mesh.Tick] must be called next, or zero.
func (m *Mesh) Deadline() time.Time { return m.next }

// Wake makes the next tick due at once.
func (m *Mesh) Wake(now time.Time) { m.next = now }

// Tick opens and closes links, and repeats Hellos. If hurry is set, no link waits for stable
// membership.
func (m *Mesh) Tick(now time.Time, hurry bool, out *effect.Output) {
	m.openLinks(now, hurry, out)
	m.repeatHellos(now, out)
	m.peers.active = slices.DeleteFunc(m.peers.active, func(p *Peer) bool { return p.intent == idle && !m.isNewcomer(now, p) })
}
