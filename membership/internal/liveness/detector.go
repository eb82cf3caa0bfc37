package liveness

import (
	"math/bits"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/merkle"
)

const (
	recsMax   = 1<<16 + 1<<12 // limit on records; above a ring's ID limit, which concurrent joins may exceed
	healthMax = 8             // limit on Detector.health
	quorumMax = 3             // reports of hard evidence that suffice in a cluster of any size
)

// A Detector is one member's failure detector. Its methods must be called by one goroutine at
// a time, with non-decreasing times. They append the resulting actions to their Output.
type Detector struct {
	cfg   Config
	rng   *rand.Rand
	start time.Time
	held  time.Duration // total stall time since start
	now   instant       // of the last call

	self      *Rec
	place     uint64 // the hash of this node's ID, for orders that all members share
	duplicate duplicate
	admitted  uint64    // see [Detector.Admit]
	rejected  time.Time // see [Detector.Reject]
	firstLink time.Time // when its first link opened, or zero
	recs      merkle.Map[*Rec]
	members   int

	peers      peers
	turn       instant // when the next peer is probed
	phase      instant // offset of this member's probe within a round
	ahead      instant // offset from this member's time to the shared round clock
	seq        uint32
	srtt       time.Duration // smoothed round-trip time over all peers; 0 if none was measured
	probes     []probe
	indirect   []indirectProbe
	suspicions map[string]*suspicion
	quotas     quotas
	flaps      map[string]flap
	timers     timers

	health int     // Lifeguard's local health multiplier, 0 to healthMax, which stretches the probe timeouts
	slow   instant // when a timer was last slightly late
	load   load
	muted  instant // until when this member withholds accusations, after a stall or a loss of all links
	deaf   uint8   // a bit for each of the last 8 live peers: set if connectivity with it was faulty

	ailed    instant // when health was last adjusted, even if it was at its limit
	answered instant // when the last ack arrived, or there was no peer to send one
	stalls   int     // since the last ack, up to stallsMax
}

// New returns a detector that knows only its own node. self is a result of [Boot]; if it has
// no epoch, New calls Boot.
func New(now time.Time, c Config, self Rec, rng *rand.Rand) *Detector {
	if self.Epoch == 0 {
		self = Boot(now, self, rng)
	}
	d := &Detector{
		cfg: c.withDefaults(), rng: rng, start: now, self: &self, place: merkle.Place(self.Node), members: 1,
		peers: peers{byNode: make(map[string]*peer)}, seq: rng.Uint32() >> 16, // short on the wire, but unlikely to repeat the previous run's
	}
	// Avoid the edges of a round, where other members may be in an adjacent one.
	d.phase = d.cfg.Period/8 + time.Duration(rng.Int64N(int64(d.cfg.Period)*3/4))
	d.turn = d.phase
	d.recs.Set(d.self)
	return d
}

// Restore loads the records of a previous run. A simulation may pass the same map to many
// members, which then share its memory. The detector must know no other node yet. Restore
// costs O(records).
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
			d.schedule(r.Node, d.newSuspicion(r.Node))
		}
	}
}

// Self returns the member's own record.
func (d *Detector) Self() *Rec { return d.self }

// Records returns the records of all known nodes, including this one. The caller may keep a
// Clone.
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

// Resize sets the number of members, including this one. Suspicion timeouts grow with it,
// because gossip takes longer in a larger cluster.
func (d *Detector) Resize(members int) { d.members = max(members, 1) }

// Watch starts probing a node.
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

// Unwatch stops probing a node.
func (d *Detector) Unwatch(node string) {
	if p := d.peers.byNode[node]; p != nil {
		p.watched = false
		d.peers.sort(p, d.status(node))
		d.peers.forget(p)
	}
}

// status returns a node's status, or Alive if it has no record.
func (d *Detector) status(node string) Status {
	if r, ok := d.recs.Get(node); ok {
		return r.Status
	}
	return Alive
}

// Deadline returns when [Detector.Tick] must be called next. A late call counts as a stall.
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

// Tick runs the probes and timers that are due.
func (d *Detector) Tick(now time.Time, out *Output) {
	d.wake(now)    // advances d.now, which skips any stall of this process
	if d.ended() { // this member has left, or has given up its ID
		return
	}
	d.tickProbes(out)
	d.tickIndirect(out) // sends a Nack for each overdue ping that this member has sent for another member

	// Run the timers that are due, each of which concerns one node.
	for d.timers.next() <= d.now {
		switch t := d.timers.take(); t.task {
		case look: // it is time to probe a suspect out of turn
			d.probeSuspect(t.node, out)
		case expire: // a suspicion has timed out
			d.expired(t.node, out)
		case speak: // it is time to gossip this member's evidence of a crash
			d.reportCrash(t.node, out)
		case redial:
			// The link broke as in a crash, and is still missing. A refused dial would confirm the crash.
			if p := d.peers.byNode[t.node]; p != nil && p.broke && !p.linked {
				out.Dials = append(out.Dials, t.node)
			}
		}
	}

	if d.turn <= d.now {
		d.takeTurn(out)
	}
}

// takeTurn does the work that is due once in each round, which lasts one Period, and schedules the next turn.
func (d *Detector) takeTurn(out *Output) {
	// The local health multiplier falls by one if it has not been adjusted for a while.
	if d.elapsed(d.ailed, healthFor) {
		d.adjustHealth(-1)
	}
	d.checkIsolation(out) // pings all monitored peers if none has answered for a while
	d.nextTurn(out)       // starts the regular probe

	// All members share a clock of rounds. d.count reads that clock, on which a round has steps units. The next turn
	// comes at this member's offset, d.phase, within the next round.
	intoRound := time.Duration(d.count()%steps) * d.cfg.Period / steps
	nextRound := d.now - intoRound + d.cfg.Period
	d.turn = nextRound + d.phase
}

// Lived returns now minus the time for which the member was stalled.
func (d *Detector) Lived(now time.Time) time.Time {
	d.wake(now)
	return d.start.Add(d.now)
}

// wake advances the detector's clock. If the deadline is long past, the process or its machine
// has stalled. The clock then skips the stall, and the member withholds accusations until it
// has had time to read the queued messages.
func (d *Detector) wake(now time.Time) {
	t := max(now.Sub(d.start)-d.held, d.now)
	late := t - d.due()
	if late > d.cfg.Period/16 && late <= d.cfg.Period/4 && d.due() > d.slow {
		d.slow = t
		d.adjustHealth(1) // it is short of CPU, so a reply that seems late may have been on time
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
		d.adjustHealth(int((gap + d.cfg.Period - 1) / d.cfg.Period))
		d.muted = t + d.cfg.Period
	}
	if late > d.cfg.Period/16 {
		d.load.again, d.load.busyUntil = t < d.load.busyUntil, t+busyFor*d.cfg.Period
	}
	d.now = t
}

// adjustHealth adds by, which may be negative, to the local health multiplier.
func (d *Detector) adjustHealth(by int) {
	d.health, d.ailed = min(max(d.health+by, 0), healthMax), d.now
}

// steps is the resolution of the round clock, which members share in order to agree on who
// probes which node. A round is one Period. The clock starts at 0, and wraps after 1<<32
// steps.
const steps = 64

// count returns the round clock, in steps.
func (d *Detector) count() uint32 { return uint32((d.now + d.ahead) / (d.cfg.Period / steps)) }

// align advances the round clock to a peer's count, if that is ahead. It moves to the start of
// the step, which the peer has already begun, so no member overtakes the leading clock and all
// converge on it.
func (d *Detector) align(count uint32) {
	if by := int32(count - d.count()); by > 0 {
		step := d.cfg.Period / steps
		d.ahead = (d.ahead + time.Duration(by)*step - (d.now+d.ahead)%step) % (step << 32)
	}
}

// Health returns Lifeguard's local health multiplier: 0 if the member's timers and probes are
// on time, and up to 8 if they are not.
func (d *Detector) Health() int { return d.health }

// scaled stretches a timeout by the local health multiplier.
func (d *Detector) scaled(t time.Duration) time.Duration { return t * time.Duration(d.health+1) }

// noteReach records whether a live peer reaches this member.
func (d *Detector) noteReach(it bool) {
	if d.deaf <<= 1; !it {
		d.deaf |= 1
	}
}

// trustsProbes reports whether the member may act on its own failed probes. It may not just after a
// stall, or if several live peers cannot reach it, because the fault is then probably local.
func (d *Detector) trustsProbes() bool {
	return d.now >= d.muted && bits.OnesCount8(d.deaf) < max(d.quorum(), 2)
}

// witnesses returns the number of members, including this one, that can accuse a watched node:
// all others that are not down. It uses the member count, because a member that has just
// joined may not watch them yet.
func (d *Detector) witnesses() int {
	return max(d.members-1-len(d.peers.fallen), len(d.peers.turns))
}

// quorum returns the number of members that must report hard evidence to declare a node down:
// three, or a majority of the witnesses if that is fewer.
func (d *Detector) quorum() int {
	return min(quorumMax, d.witnesses()/2+1)
}

// set replaces a node's record by r, and updates the node's suspicion and probes. It reports the change in out, with
// the reason why.
func (d *Detector) set(r *Rec, why string, out *Output) {
	old, known := d.recs.Get(r.Node)
	d.recs.Set(r)

	// A suspicion applies only to the record that it was raised against.
	s := d.suspicions[r.Node]
	delete(d.suspicions, r.Node)
	if r.Status != Suspect {
		// The record decides the node's status, so a probe in progress has nothing left to find out.
		d.probes = slices.DeleteFunc(d.probes, func(p probe) bool { return p.node == r.Node })
	}

	if p := d.peers.byNode[r.Node]; p != nil {
		d.peers.sort(p, r.Status) // moves the peer to the list for its new status
		if known && r.Status == Alive {
			// The node is alive, so clear the evidence against it: failed probes and refused dials. A broken link still
			// counts, unless the node has restarted since.
			p.since, p.failures = d.now, 0
			p.refused = false
			p.broke = p.broke && r.sameRun(old)
		}
	}

	if !known {
		out.Changes = append(out.Changes, Change{nil, r, why})
		return
	}
	if r.Status == Alive {
		d.noteRecovery(old, r, s) // counts a false alarm, if the recovery shows one
	}

	// A record that differs only by a higher incarnation number is not reported.
	if old.Status != r.Status || !r.Restates(old) {
		out.Changes = append(out.Changes, Change{old, r, why})
	}
}

// noteRecovery updates the measures of false alarms when the alive record r replaces old.
// s is the suspicion that r ends, or nil.
func (d *Detector) noteRecovery(old, r *Rec, s *suspicion) {
	suspected := s != nil
	if suspected && r.sameRun(old) { // after a restart, the suspicion may have been true
		d.countRefutation()
	}
	if suspected && s.accuserIndex(d.self.Node) >= 0 {
		d.noteReach(false) // this member's accusation was false
	}

	confirmed := suspected && len(s.confirmations) > enoughConfirmations
	if old.Status == Down || confirmed {
		d.flapped(r.Node)
	}
}

// sameAttributes reports whether two records have the same address, zone and metadata.
func sameAttributes(a, b *Rec) bool {
	return a.Addr == b.Addr && a.Zone == b.Zone && string(a.Meta) == string(b.Meta)
}
