package liveness

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/merkle"
)

const (
	enoughConfirmations = 3  // accusers after the first that reduce the suspicion timeout to its minimum
	stretch             = 6  // the maximum suspicion timeout, as a multiple of the minimum
	confirmationsMax    = 16 // limit on the recorded accusers of one node
)

// A suspicion is the state kept for a node that this member has as Suspect. Any newer
// record of the node ends it.
type suspicion struct {
	began         instant
	due           instant        // when the node is declared down, unless it refutes
	rank          int            // see [Detector.rank]
	confirmations []confirmation // the accusers, in order of arrival
	known         bool           // another member has declared it down, and is gossiping that
}

// A confirmation is one member's report that it suspects the node.
type confirmation struct {
	from string
	hard bool
}

// suspect marks a node as suspect, unless it already is, and returns the suspicion. It also
// schedules a probe by rank: the first few members probe at once, which informs the node of
// the suspicion, and the others follow while it is unresolved.
func (d *Detector) suspect(r *Rec, why string, out *Output) *suspicion {
	r = r.as(Suspect)
	if old, ok := d.recs.Get(r.Node); !ok || r.Newer(old) {
		d.set(r, why, out)
	}
	s := d.suspicions[r.Node]
	if s == nil {
		s = d.newSuspicion(r.Node)
		d.schedule(r.Node, s)
		d.timers.add(d.now+time.Duration(s.rank/(enoughConfirmations+1))*d.cfg.Period*5/4, look, r.Node)
	}
	return s
}

// newSuspicion creates the suspicion of a node.
func (d *Detector) newSuspicion(node string) *suspicion {
	if d.suspicions == nil {
		d.suspicions = make(map[string]*suspicion)
	}
	s := &suspicion{began: d.now, rank: d.rank(node)}
	d.suspicions[node] = s
	return s
}

// rank returns the number of members that act on a suspicion of node before this one. All
// members compute the same order, which differs for each node in order to spread the work. It
// costs O(watched peers).
func (d *Detector) rank(node string) (rank int) {
	target := merkle.Place(node)
	mine := merkle.Mix(target ^ d.place)
	for _, p := range d.peers.turns {
		if p.place != target && merkle.Mix(target^p.place) < mine {
			rank++
		}
	}
	return rank
}

// probeSuspect probes a suspect out of turn, unless it has enough confirmations.
func (d *Detector) probeSuspect(node string, out *Output) {
	p, s := d.peers.byNode[node], d.suspicions[node]
	if s != nil && p != nil && p.watched && len(s.confirmations) <= enoughConfirmations && !d.probing(node) {
		d.probe(node, extraProbe, out)
	}
}

// schedule sets the time at which this member declares a suspect down. The times are
// staggered: first the accusers in order, and then the other members by rank. Most members
// therefore receive the verdict before they would gossip it.
func (d *Detector) schedule(node string, s *suspicion) {
	step := d.cfg.Period / 40
	wait := time.Duration(s.accuserIndex(d.self.Node)) * step
	if wait < 0 {
		wait = d.cfg.Period/2 + time.Duration(s.rank/quorumMax)*step
	}
	due := s.began + d.suspicionTimeout(s) + wait
	if s.known {
		due = min(due, s.began+d.cfg.Period/2)
	}
	if due = max(due, d.now); due != s.due {
		s.due = due
		d.timers.add(due, expire, node)
	}
}

// suspicionTimeout returns how long a suspect has to refute. It shrinks with each
// confirmation, and is at its minimum once a connection was refused.
func (d *Detector) suspicionTimeout(s *suspicion) time.Duration {
	least := d.cfg.minTimeout(d.members)
	more, enough := max(len(s.confirmations)-1, 0), min(enoughConfirmations, d.witnesses()-1)
	if more >= enough || slices.ContainsFunc(s.confirmations, func(v confirmation) bool { return v.hard }) {
		return time.Duration(least)
	}
	most := stretch * least
	return time.Duration(most - (most-least)*math.Log(float64(more+1))/math.Log(float64(enough+1)))
}

// expired declares a suspect down when its timer fires, unless this member is stalled or
// delayed.
func (d *Detector) expired(node string, out *Output) {
	s := d.suspicions[node]
	if s == nil || s.due > d.now {
		return
	}
	until := d.muted
	if d.delayed() { // the refutation may be queued behind other gossip
		until = max(until, d.now+d.cfg.Period)
	}
	if d.now < until && !d.elapsed(s.began+d.suspicionTimeout(s), suppressMax) {
		s.due = until
		d.timers.add(s.due, expire, node)
		return
	}
	r, _ := d.recs.Get(node)
	down := r.as(Down)
	d.set(down, "suspicion timed out; reported by "+s.reporters(), out)
	if !s.known {
		out.Recs = append(out.Recs, down)
	}
}

// Accused handles another member's accusation, and reports whether it was new and should be
// gossiped.
func (d *Detector) Accused(now time.Time, a Accusation, out *Output) (novel bool) {
	d.wake(now)
	if a.Target == d.self.Node {
		d.refute(a, out)
		return false
	}
	return a.From != a.Target && a.From != d.self.Node && d.addAccusation(a, out)
}

// accuse records and gossips this member's own accusation of a node.
func (d *Detector) accuse(node string, hard bool, out *Output) {
	r, ok := d.recs.Get(node)
	if s := d.suspicions[node]; !ok || s != nil && !hard && len(s.confirmations) > enoughConfirmations {
		return // it has no record, or enough confirmations
	}
	a := Accusation{Target: node, UID: r.UID, Epoch: r.Epoch, Inc: r.Inc, From: d.self.Node, Hard: hard}
	if d.addAccusation(a, out) {
		out.Accusations = append(out.Accusations, a)
	}
}

// addAccusation adds an accusation to the suspicion of its target, and reports whether it was new and
// accepted.
func (d *Detector) addAccusation(a Accusation, out *Output) bool {
	r, ok := d.recs.Get(a.Target)
	if !ok || r.Status >= Down || !a.about(r) {
		return false
	}
	if s := d.suspicions[a.Target]; s != nil && !s.lacks(a) || !d.accepts(a.From) {
		return false
	}
	s := d.suspect(r, "reported by "+a.From, out)
	if i := s.accuserIndex(a.From); i >= 0 {
		s.confirmations[i].hard = true
	} else {
		s.confirmations = append(s.confirmations, confirmation{a.From, a.Hard})
	}
	if a.Hard {
		d.countEvidence()
	}
	if !a.Hard || !d.confirmCrash(r, s, out) {
		d.schedule(a.Target, s)
	}
	return true
}

// lacks reports whether an accusation adds an accuser, or upgrades one to hard evidence.
func (s *suspicion) lacks(a Accusation) bool {
	if i := s.accuserIndex(a.From); i >= 0 {
		return a.Hard && !s.confirmations[i].hard
	}
	return len(s.confirmations) < confirmationsMax
}

// accuserIndex returns the index of a member among the accusers, or -1.
func (s *suspicion) accuserIndex(member string) int {
	return slices.IndexFunc(s.confirmations, func(v confirmation) bool { return v.from == member })
}

// reporters lists the members that reported the suspicion, for event texts.
func (s *suspicion) reporters() string {
	if len(s.confirmations) == 0 {
		return "another member"
	}
	names := make([]string, len(s.confirmations))
	for i, v := range s.confirmations {
		names[i] = v.from
	}
	return strings.Join(names, ", ")
}
