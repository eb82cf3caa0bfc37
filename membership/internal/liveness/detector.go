package liveness

import (
	"math/bits"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/merkle"
)

const (
	recsMax   = 1<<16 + 1<<12 // records: more than the ids that a ring takes, for nodes that join at once may exceed that
	healthMax = 8             // of Detector.health
	quorumMax = 3             // members whose hard evidence is enough, however many there are
)

// A Detector is one member's view of who answers. Its methods must be called by one
// goroutine at a time, with times that do not go back; those that return nothing
// append what is to be done to their Output.
type Detector struct {
	cfg   Config
	rng   *rand.Rand
	start time.Time
	held  time.Duration // that the member was held up since
	now   instant       // of the last call

	self      *Rec
	place     uint64 // of self in orders that all members agree on
	duplicate duplicate
	recs      merkle.Map[*Rec]
	members   int

	peers      peers
	turn       instant // when the next peer is probed
	phase      instant // of that since the beginning of a round
	ahead      instant // of this member's time, to count rounds as the others do
	seq        uint32
	srtt       time.Duration // of a round trip to anybody; 0 if none was measured
	probes     []probe
	indirect   []indirectProbe
	suspicions map[string]*suspicion
	quotas     quotas
	flaps      map[string]flap
	timers     timers

	health int     // how much slower than usual to judge others: Lifeguard's local health multiplier, 0 to healthMax
	slow   instant // when it was last late, by a little
	load   load
	muted  instant // until when this member accuses nobody
	deaf   uint8   // one bit for each of the last nodes that proved to live: this member does not hear it

	ailed    instant // when health last changed, or would have
	answered instant // when the last ack arrived, or there was no peer to send one
	stalls   int     // since the last ack, up to stallsMax
}

// New returns a detector that knows nobody but its own node, whose record it takes
// as [Boot] makes it. If that has no epoch, New calls Boot.
func New(now time.Time, c Config, self Rec, rng *rand.Rand) *Detector {
	if self.Epoch == 0 {
		self = Boot(now, self, rng)
	}
	d := &Detector{
		cfg: c.withDefaults(), rng: rng, start: now, self: &self, place: merkle.Place(self.Node), members: 1,
		peers: peers{byNode: make(map[string]*peer)}, seq: rng.Uint32() >> 16, // short on the wire, and yet another than after the last start
	}
	// Not near the edge of a round, where others may count another one already.
	d.phase = d.cfg.Period/8 + time.Duration(rng.Int64N(int64(d.cfg.Period)*3/4))
	d.turn = d.phase
	d.recs.Set(d.self)
	return d
}

// Restore takes over records that the node had before it began anew, or that a
// simulation gives to many members at once: then they share the memory. It is for a
// detector that knows nobody yet, and costs one look at each record.
func (d *Detector) Restore(recs *merkle.Map[*Rec]) {
	d.recs = recs.Clone()
	own, ok := d.recs.Get(d.self.Node)
	if ok && own.Newer(d.self) {
		next := *d.self
		next.Epoch = own.Epoch + 1
		d.self = &next
	}
	if !ok || d.self.Newer(own) {
		d.recs.Set(d.self)
	}
	for r := range recs.All() {
		if r.Status == Suspect && r.Node != d.self.Node {
			d.schedule(r.Node, d.hold(r.Node))
		}
	}
}

// Self returns the member's own record.
func (d *Detector) Self() *Rec { return d.self }

// Records returns what the member holds of everybody, itself included. The caller
// may keep a Clone.
func (d *Detector) Records() *merkle.Map[*Rec] { return &d.recs }

// Forget deletes the records of the nodes that gone selects, except its own and those of nodes
// that are watched or linked. It costs O(records).
func (d *Detector) Forget(gone func(node string) bool) {
	for r := range d.recs.All() {
		if r.Node != d.self.Node && d.peers.byNode[r.Node] == nil && gone(r.Node) {
			d.recs.Delete(r.Node)
			delete(d.suspicions, r.Node)
			d.probes = slices.DeleteFunc(d.probes, func(p probe) bool { return p.node == r.Node })
		}
	}
}

// Resize says how many members there are, this one included: more of them need
// longer to hear what is said.
func (d *Detector) Resize(members int) { d.members = max(members, 1) }

// Watch has a node probed from now on.
func (d *Detector) Watch(node string) {
	if node == d.self.Node {
		return
	}
	p := d.peers.get(node)
	if !p.watched {
		p.watched, p.since, p.failures = true, d.now, 0
	}
	d.peers.sort(p, d.status(node))
}

// Unwatch ends what Watch began.
func (d *Detector) Unwatch(node string) {
	if p := d.peers.byNode[node]; p != nil {
		p.watched = false
		d.peers.sort(p, d.status(node))
		d.peers.forget(p)
	}
}

// status returns what is held of a node: that it lives, if it is unknown.
func (d *Detector) status(node string) Status {
	if r, ok := d.recs.Get(node); ok {
		return r.Status
	}
	return Alive
}

// Deadline returns when [Detector.Tick] wants to be called next. To call it later
// counts as being held up.
func (d *Detector) Deadline() time.Time { return d.start.Add(d.held + d.due()) }

func (d *Detector) due() instant {
	if d.ended() {
		return d.now + 1000*d.cfg.Period
	}
	due := min(d.turn, d.timers.next())
	for i := range d.probes {
		due = min(due, d.probes[i].due)
	}
	for i := range d.indirect {
		due = min(due, d.indirect[i].due)
	}
	return due
}

// Tick does what is due.
func (d *Detector) Tick(now time.Time, out *Output) {
	d.wake(now)
	if d.ended() {
		return
	}
	d.tickProbes(out)
	d.tickIndirect(out)
	for d.timers.next() <= d.now {
		switch t := d.timers.take(); t.task {
		case look:
			d.look(t.node, out)
		case expire:
			d.expired(t.node, out)
		case speak:
			d.speak(t.node, out)
		case redial:
			if p := d.peers.byNode[t.node]; p != nil && p.broke && !p.linked {
				out.Dials = append(out.Dials, t.node)
			}
		}
	}
	if d.turn <= d.now {
		if d.elapsed(d.ailed, healthFor) {
			d.ail(-1)
		}
		d.checkIsolation(out)
		d.nextTurn(out)
		d.turn = d.now + d.cfg.Period + d.phase - time.Duration(d.count()%steps)*d.cfg.Period/steps
	}
}

// Lived returns the time without what the member was held up.
func (d *Detector) Lived(now time.Time) time.Time {
	d.wake(now)
	return d.start.Add(d.now)
}

// wake sets the time. If the member should have been called long ago, it or its
// machine stood still: then no time has passed for it, and it distrusts itself until
// it has read what came meanwhile.
func (d *Detector) wake(now time.Time) {
	t := max(now.Sub(d.start)-d.held, d.now)
	late := t - d.due()
	if late > d.cfg.Period/16 && late <= d.cfg.Period/4 && d.due() > d.slow {
		d.slow = t
		d.ail(1) // it gets too little of its machine, and others may answer in time all the same
	}
	if late > d.cfg.Period/4 {
		gap := t - d.now
		resume := d.now
		if d.stalls == stallsMax {
			resume = max(d.due(), d.now) // one deadline at a time, so that replies are read in between
		}
		d.stalls = min(d.stalls+1, stallsMax)
		d.held += t - resume
		t = resume
		d.ail(int((gap + d.cfg.Period - 1) / d.cfg.Period))
		d.muted = t + d.cfg.Period
	}
	if late > d.cfg.Period/16 {
		d.load.again, d.load.busyUntil = t < d.load.busyUntil, t+busyFor*d.cfg.Period
	}
	d.now = t
}

// ail worsens what the member thinks of its own health, or betters it.
func (d *Detector) ail(by int) { d.health, d.ailed = min(max(d.health+by, 0), healthMax), d.now }

// Members count time together, to agree on whose turn it is: from 0 in steps of a
// 64th of a round, which is a Period, and after 1<<32 of these from 0 again.
const steps = 64

// count returns how far the members are.
func (d *Detector) count() uint32 { return uint32((d.now + d.ahead) / (d.cfg.Period / steps)) }

// align has the member count like another that is ahead: it begins the same step now,
// which the other has begun before. So nobody gets ahead of the first, and all count as
// that one does.
func (d *Detector) align(count uint32) {
	if by := int32(count - d.count()); by > 0 {
		step := d.cfg.Period / steps
		d.ahead = (d.ahead + time.Duration(by)*step - (d.now+d.ahead)%step) % (step << 32)
	}
}

// Health returns Lifeguard's local health multiplier: 0 if the member's timers and probes are
// on time, and up to 8 if they are not.
func (d *Detector) Health() int { return d.health }

// scaled returns a time that grows as the member's own health worsens.
func (d *Detector) scaled(t time.Duration) time.Duration { return t * time.Duration(d.health+1) }

// noteReach takes note of whether another that lives reaches this member.
func (d *Detector) noteReach(it bool) {
	if d.deaf <<= 1; !it {
		d.deaf |= 1
	}
}

// sound reports whether the member may trust its own judgement: not if it was held up
// a moment ago, or if many others that live do not reach it, so that the fault is
// here.
func (d *Detector) sound() bool {
	return d.now >= d.muted && bits.OnesCount8(d.deaf) < max(d.quorum(), 2)
}

// witnesses returns how many members can speak against one that is watched, this one
// included: all others that are not down. A member that has just come may not watch
// them yet.
func (d *Detector) witnesses() int {
	return max(d.members-1-len(d.peers.fallen), len(d.peers.turns))
}

// quorum returns how many members must have hard evidence against a node: three, but
// a majority of those that can have it where these are few.
func (d *Detector) quorum() int {
	return min(quorumMax, d.witnesses()/2+1)
}

// set takes a record into the table in place of the last one, and acts upon what
// that changes.
func (d *Detector) set(r *Rec, why string, out *Output) {
	old, known := d.recs.Get(r.Node)
	d.recs.Set(r)
	s := d.suspicions[r.Node]
	delete(d.suspicions, r.Node)
	if r.Status != Suspect {
		d.probes = slices.DeleteFunc(d.probes, func(p probe) bool { return p.node == r.Node }) // that is settled
	}
	if p := d.peers.byNode[r.Node]; p != nil {
		d.peers.sort(p, r.Status)
		if known && r.Status == Alive {
			p.since, p.failures = d.now, 0
			p.refused = false // it objected
			p.broke = p.broke && r.sameLife(old)
		}
	}
	if !known {
		out.Changes = append(out.Changes, Change{nil, r, why})
		return
	}
	if r.Status == Alive && s != nil && r.sameLife(old) {
		d.countRefutation()
	}
	if r.Status == Alive && s != nil && s.said(d.self.Node) >= 0 {
		d.noteReach(false) // this member was wrong
	}
	if r.Status == Alive && (old.Status == Down || s != nil && len(s.confirmations) > enoughConfirmations) {
		d.flapped(r.Node)
	}
	if old.Status != r.Status || !r.Restates(old) {
		out.Changes = append(out.Changes, Change{old, r, why})
	}
}

// sameWords reports whether a node says the same of itself in two records.
func sameWords(a, b *Rec) bool {
	return a.Addr == b.Addr && a.Zone == b.Zone && string(a.Meta) == string(b.Meta)
}
