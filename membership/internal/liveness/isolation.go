package liveness

import (
	"math"
	"time"
)

// A member that has reason to distrust its own observations holds back its suspicions. These
// limits, in probe intervals, end that: the evidence that would restore its trust comes from
// other members, and there may be none left.
const (
	quietAfter  = 5  // without any ack, after which all monitored peers are pinged in every turn
	deafFor     = 8  // without any ack, after which reports that peers do not reach this member expire
	graceFor    = 10 // for which a newly monitored or returned peer is exempt from checkIsolation
	suppressMax = 20 // for which a suspicion, or its expiry, is held back at most
	healthFor   = 30 // after which an unchanged local health multiplier drops by one
	astrayFor   = 60 // for which a peer counts as reachable only indirectly, in addition to one cycle of probes
)

// stallsMax is the number of stalls without an ack after which a stall no longer stops the
// member's time. A member that is late for every deadline would otherwise never reach one.
const stallsMax = 8

// IsolationBound returns the time within which a member that receives no acks declares all
// others down, whatever happened before. It counts from the last ack, or from when the member
// last learned that a node is alive or started to monitor it, and excludes the member's own
// stalls.
//
// In a sparse mesh a member monitors only its neighbors, and replaces those that are down with
// at least two others at a time, so the bound applies once for every two members.
func (c Config) IsolationBound(members int, sparse bool) time.Duration {
	c = c.withDefaults()
	const margin = 10 // for the next turn, and for links to new neighbors
	stagger := time.Duration(members) * c.Period / (40 * quorumMax)
	bound := (suppressMax+margin)*c.Period + time.Duration(stretch*c.minTimeout(members)) + stagger
	if sparse {
		bound *= time.Duration(max(members/2, 1))
	}
	return bound
}

// minTimeout returns the shortest suspicion timeout, in nanoseconds.
func (c Config) minTimeout(members int) float64 {
	return c.Alpha * max(1, math.Log10(float64(members))) * float64(c.Period)
}

// elapsed reports whether a number of probe intervals have passed since t.
func (d *Detector) elapsed(t instant, periods int) bool {
	return d.now-t >= time.Duration(periods)*d.cfg.Period
}

// awaitOtherLinks is called when a link has been replaced. If no peer has answered lately, all links may have died
// together, and the others are about to be replaced too. Their nodes get one Period to refute, as after a stall.
func (d *Detector) awaitOtherLinks() {
	const silentFor = 2 // Periods; the transport takes longer to replace a silent link

	if len(d.suspicions) == 0 { // a later one lasts for a Period anyway
		return
	}
	// Links that keep opening, but deliver nothing, must not extend the wait.
	hasWaited := d.muted > d.answered
	if d.elapsed(d.answered, silentFor) && !hasWaited {
		d.muted = d.now + d.cfg.Period
	}
}

// checkIsolation pings all monitored peers if none has answered for a while, and suspects them
// if that does not help. It sends no accusations, because the fault is probably local.
func (d *Detector) checkIsolation(out *Output) {
	if len(d.peers.turns) == 0 {
		d.answered = d.now
	}
	if !d.elapsed(d.answered, quietAfter) {
		return
	}
	if d.elapsed(d.answered, deafFor) {
		d.deaf = 0
	}
	for _, p := range d.peers.turns { // suspect does not change this list
		r, ok := d.recs.Get(p.node)
		if !ok || r.Status != Alive {
			continue
		}
		d.sendRecord(p.node, r, out)
		if d.elapsed(d.answered, suppressMax) && d.elapsed(p.since, graceFor) {
			s := d.suspect(r, "this node reaches no member", out)
			s.confirmations = append(s.confirmations, confirmation{from: d.self.Node})
			d.schedule(p.node, s)
		}
	}
}
