package sim

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/discovery"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// healsIn bounds the time to converge after the last fault: twice the longest redial backoff,
// plus the time to detect a dead link.
const healsIn = 2*30*second + 15*second

// agreesIn bounds the time in which a change reaches all members of a healthy cluster (I2).
func agreesIn(members int) time.Duration {
	rounds := math.Log(float64(max(members, 1)))/math.Log(3) + 6
	return time.Duration(rounds * float64(second))
}

// heal restarts the stopped hosts, and waits until the cluster converges (I10).
func (r *Run) heal() {
	r.world.Logf("all faults are healed")
	for i, h := range r.world.Hosts() {
		if host := r.plan.Hosts[i]; host.Ghost || host.Duplicate {
			continue
		}
		if !h.Running() {
			r.start(h)
		}
	}
	r.endClashes()
	r.pass(r.world.Now() + second) // the peers of a duplicate detect that it is gone
	r.await(15*second, func() bool { return !r.waiting() })
	r.endClashes() // for clashes detected meanwhile; those nodes would lose their next commands
	r.converge()
}

// converge waits until the cluster converges (I10). It acts as the operator for the pairs that
// cannot find each other; see [Run.lost].
func (r *Run) converge() {
	for range 5 {
		lost := r.lost()
		for _, p := range lost {
			r.command(p.from, Step{Do: Meet, Host: p.from.Index, Other: p.to.Index})
			r.helped[p] = true
		}
		_, in := r.await(healsIn, func() bool { r.endClashes(); return r.differ() == "" && r.astray() == "" })
		for p := range r.helped {
			if r.views[p.from.Index].last.Err != nil { // retry a meeting that failed
				delete(r.helped, p)
			}
		}
		// A node that has joined a ring may have learned an outdated address from it.
		more := r.needsHelp()
		if !in && !more {
			r.fail(Heals, "not converged after %v: %s", healsIn, cmp.Or(r.differ(), r.astray()))
		}
		r.pass(r.world.Now() + second)
		if len(lost) == 0 && !more || r.differ() == "" {
			break // otherwise the node that merged two rings was itself out
		}
	}
}

// endClashes restarts the processes that detected a duplicate, as an operator would once the
// duplicate is gone. They may have given up their ID.
func (r *Run) endClashes() {
	for _, h := range r.world.Hosts() {
		if r.views[h.Index].clashed && h.Running() && !h.Stalled() {
			r.world.Kill(h, false)
			r.start(h)
		}
	}
}

// A pair is a host and another that it must meet.
type pair struct{ from, to *world.Host }

// lost pairs each node that has moved with the members that still dial its old address, unless
// it can dial them itself. Only an operator can reconnect such a pair. A duplicate misdirects
// members as a move does.
func (r *Run) lost() (pairs []pair) {
	for _, h := range r.world.Hosts() {
		if !h.Running() || !h.Moved() && !r.hadDuplicate(h) {
			continue
		}
		for _, m := range r.members() {
			if m != h && r.lists(m, h) && (m.Moved() || r.hadDuplicate(m) || !r.lists(h, m)) {
				pairs = append(pairs, pair{h, m})
			}
		}
	}
	return pairs
}

// needsHelp reports whether a pair is lost that the operator has not reconnected yet.
func (r *Run) needsHelp() bool {
	return slices.ContainsFunc(r.lost(), func(p pair) bool { return !r.helped[p] })
}

// hadDuplicate reports whether another process has run with the ID of a host's node, and so
// may have advertised another address for it.
func (r *Run) hadDuplicate(h *world.Host) bool {
	return slices.ContainsFunc(r.world.Hosts(), func(o *world.Host) bool { return r.plan.Hosts[o.Index].Duplicate && o.Node == h.Node && o.Boots() > 0 })
}

// rest checks that an idle cluster sends only probes (I13), and declares no member down (I9).
func (r *Run) rest() {
	r.pass(max(r.world.Now()+3*second, r.plan.End+15*second)) // until late retransmissions have arrived
	if r.plan.Slots == 0 && r.needsHelp() && r.differ() != "" {
		r.converge() // a late Meet has listed its sender at an address that it has since left
	}
	r.await(15*second, func() bool { return !r.waiting() })
	r.awaitSearches()
	r.relink()
	r.awaitCollection()
	r.calm = true
	if sent, most := r.traffic(); sent > most && !r.haunted() {
		r.pass(r.world.Now() + healsIn) // rings that are in contact may have merged meanwhile
		if sent, most = r.traffic(); sent > most && !r.haunted() {
			r.fail(Bounded, "%d idle members sent %d messages, want at most %d", len(r.members()), sent, most)
		}
	}
	for _, h := range r.world.Hosts() {
		for ticket, step := range r.views[h.Index].waiting {
			if h.Running() {
				r.fail(Answered, "command %d on h%d never completed: %v", ticket, h.Index, step)
			}
		}
	}
	// A tombstone can expire in an idle cluster. Its collection spreads as any other change does.
	spreading := r.epochBegan + agreesIn(len(r.cluster())) - r.world.Now()
	if _, in := r.await(spreading, func() bool { return r.differ() == "" }); !in {
		r.fail(Heals, "in an idle cluster, %s", r.differ())
	}
	r.checkReloads()
	r.checkStrays()
	r.checkZones()
	if members := len(r.cluster()); r.plan.OneRing && members < len(r.plan.Hosts) {
		r.fail(Heals, "a ring has only %d of the %d hosts", members, len(r.plan.Hosts))
	}
}

// awaitSearches waits until every seed search has completed a round in which no
// ring was merged. Until then the cluster is not idle: two rings may have each
// other's members as seeds, and a member looks at its seeds only once a minute.
func (r *Run) awaitSearches() {
	if !slices.ContainsFunc(r.plan.Hosts, func(h Host) bool { return len(h.Join) > 0 }) {
		return
	}
	const round = discovery.DefaultPauseLater*3/2 + 10*second // the longest pause, a dial and a meeting
	most := time.Duration(len(r.plan.Hosts)+1) * round
	if _, in := r.await(most, func() bool { return r.world.Now() >= max(r.changed, r.plan.End)+round }); !in {
		r.fail(Heals, "the rings still change %v after the last fault", most)
	}
}

// searchMax bounds the messages of a rejected seed attempt: the two Hellos, the Meet and the
// Reject.
const searchMax = 10

// traffic lets the cluster idle, and returns the number of messages sent and the permitted
// maximum.
func (r *Run) traffic() (sent, most uint64) {
	periods := 5 + int(r.plan.Rest/second)
	before, searches, collections := r.world.Counts[world.Sent], r.Stats.Searches, r.Stats.Collections
	r.pass(r.world.Now() + time.Duration(periods)*second)
	// Count the probe rounds of the host with the fastest clock.
	rounds := periods + periods/1000 + 1
	most = uint64(2*rounds*len(r.members())) + 20 // one ack may be late, and cause indirect probes
	most += uint64(searchMax * (r.Stats.Searches - searches))
	most += r.collectionTraffic(r.Stats.Collections-collections, rounds)
	return r.world.Counts[world.Sent] - before, most
}

// relink waits until the links that faults broke are restored, which may take a redial backoff
// of 30 s (I10). It then allows a few more probes, after which a member that was unreachable
// trusts its own results again.
func (r *Run) relink() {
	seeks := func(h *world.Host) bool { return h.Running() && h.Seeks() != "" }
	took, in := r.await(35*second, func() bool { return !slices.ContainsFunc(r.world.Hosts(), seeks) })
	if i := slices.IndexFunc(r.world.Hosts(), seeks); !in {
		r.fail(Heals, "%s has had no link to %s for %v", r.world.Hosts()[i].Node, r.world.Hosts()[i].Seeks(), took)
	}
	if took > 0 {
		r.pass(r.world.Now() + 10*second)
	}
}

// haunted reports whether a ring lists a node that never ran, or one that is in another ring.
// Both are dialed indefinitely.
func (r *Run) haunted() bool {
	for _, a := range r.members() {
		for i, b := range r.world.Hosts() {
			if r.lists(a, b) && (r.plan.Hosts[i].Ghost || b.Running() && !r.sameRing(a, b)) {
				return true
			}
		}
	}
	return false
}

// waiting reports whether a command has not ended yet.
func (r *Run) waiting() bool {
	return slices.ContainsFunc(r.world.Hosts(), func(h *world.Host) bool { return h.Running() && len(r.views[h.Index].waiting) > 0 })
}

// change makes several concurrent changes and broadcasts. It checks that the cluster converges
// soon (I2), and that the broadcasts are delivered (I16).
func (r *Run) change() {
	members := r.cluster()
	if len(members) < 2 {
		return
	}
	for i, h := range members[:min(3, len(members))] {
		r.command(h, Step{Do: Update, Host: h.Index, Other: members[(i+1)%len(members)].Index, N: 5 + i})
		r.command(h, Step{Do: Broadcast, Host: h.Index, Other: h.Index})
	}
	most := agreesIn(len(members))
	r.pass(r.world.Now() + second/10)
	if _, in := r.await(most, func() bool { return r.differ() == "" }); !in {
		r.fail(AgreeSoon, "not converged %v after three changes: %s", most, r.differ())
	}
}

// meetMember checks that a member can meet another (I27).
func (r *Run) meetMember() {
	r.pass(r.world.Now() + 3*second)
	members := r.cluster()
	if len(members) < 2 {
		return
	}
	h, other := members[0], members[1+int(r.plan.Seed%uint64(len(members)-1))]
	r.command(h, Step{Do: Meet, Host: h.Index, Other: other.Index})
	v := &r.views[h.Index]
	if !r.awaitCommands(v) || v.last.Err != nil {
		r.fail(MeetSucceeds, "%s could not meet %s: %v", h.Node, other.Node, v.last.Err)
	}
}

// downIn bounds the time until all members declare a dead node down: if its host refuses
// connections, and if it is silent.
var downIn = [...]time.Duration{2 * second, 15 * second}

// bury kills a member, and checks that the others detect it (I8). After its restart the
// cluster must converge again.
func (r *Run) bury() {
	r.pass(r.world.Now() + 3*second)
	members := r.cluster()
	if len(members) < 2 {
		return
	}
	r.calm = false
	dead, power := members[int(r.plan.Seed)%len(members)], int(r.plan.Seed/7)%2
	others := slices.DeleteFunc(r.members(), func(h *world.Host) bool { return h == dead || !r.sameRing(h, dead) })
	haunted := r.haunted() // including the ring of the member that dies
	r.world.Logf("%s dies", dead.Node)
	r.world.Kill(dead, power == 1)
	r.trouble[dead.Index].since = r.world.Now()
	most := downIn[power]
	if haunted {
		most = downIn[1] + 5*second
	}
	took, in := r.await(most, func() bool { return r.believer(others, dead) == nil })
	if !in {
		r.fail(DeadIsDown, "%s has not detected within %v that %s is dead", r.believer(others, dead).Node, took, dead.Node)
	}
	others = slices.DeleteFunc(others, func(h *world.Host) bool { return !r.lists(h, dead) })
	switch {
	case haunted:
	case r.plan.Seed%3 == 0 && len(others) > 0:
		r.expel(others[0], dead)
	case r.plan.Seed%3 == 1 && len(others) > 1:
		r.part(others[0], dead)
	}
	r.start(dead)
	if _, in := r.await(healsIn, func() bool { return r.differ() == "" }); !in {
		r.fail(Heals, "not converged %v after %s restarted: %s", healsIn, dead.Node, r.differ())
	}
}

// succeed runs a command in a healthy cluster, and checks that it succeeds (I15).
func (r *Run) succeed(h *world.Host, s Step) {
	s.Host = h.Index
	r.command(h, s)
	v := &r.views[h.Index]
	if !r.awaitCommands(v) || v.last.Err != nil {
		r.failFor(r.world.Hosts()[s.Other].Node, Answered, "in a healthy cluster, %v failed with %v", s, v.last.Err)
	}
}

// part makes h leave while another member is dead, and restarts that member. It checks that h
// does not return to the ring, although the restarted member lists it (I3).
func (r *Run) part(h, dead *world.Host) {
	r.succeed(h, Step{Do: Leave, Other: h.Index})
	v := &r.views[h.Index]
	exits := v.exits
	r.start(dead)
	r.await(healsIn, func() bool { return r.differ() == "" })
	r.pass(r.world.Now() + 3*second)
	if !v.node.Alone() || v.exits > exits {
		r.failFor(h.Node, NoReturn, "%s left the ring, but rejoined when %s restarted", h.Node, dead.Node)
	}
}

// expel removes a dead member and restarts it. It checks that the node learns of its removal
// from the first member that it links to (I7), and can then meet the others again.
func (r *Run) expel(by, dead *world.Host) {
	r.command(by, Step{Do: Remove, Host: by.Index, Other: dead.Index})
	r.await(healsIn, func() bool { return !r.waiting() && r.differ() == "" })
	r.start(dead)
	v := &r.views[dead.Index]
	// Only a node with a disk remembers its ring after a restart.
	if !v.node.Alone() {
		_, in := r.await(healsIn, v.node.Alone)
		most := 2*r.world.Latency.Max + time.Millisecond // one round trip: its Hello, and the NotMember
		// In a fork the node rejects the claims of the other side, so contact with its own side counts first.
		contact := cmp.Or(v.greeted, v.hailed)
		if took := v.exited - contact; !in || took > most {
			r.failFor(dead.Node, Fence, "%s was removed while it was down, and learned of it only %v after contact with a member", dead.Node, took)
		}
	}
	r.readmit(by, dead)
}

// readmit makes a removed node meet a member, which must succeed (I15). Its seeds may first take it into
// a ring of another name. The member rightly rejects it then, so the operator makes it leave that ring.
func (r *Run) readmit(member, h *world.Host) {
	meet := Step{Do: Meet, Host: h.Index, Other: member.Index}
	r.command(h, meet)
	v := &r.views[h.Index]
	ended := r.awaitCommands(v)
	seeded := len(r.plan.Hosts[h.Index].Join) > 0 && !v.node.Alone()
	renamed := v.node.Ring() != r.views[member.Index].node.Ring()
	switch {
	case ended && errors.Is(v.last.Err, effect.ErrOtherRing) && seeded && renamed:
		r.succeed(h, Step{Do: Leave, Other: h.Index})
		r.succeed(h, meet)
	case !ended || v.last.Err != nil:
		r.failFor(h.Node, Answered, "in a healthy cluster, %v failed with %v", meet, v.last.Err)
	}
}

// awaitCommands reports whether the commands of a node end in time.
func (r *Run) awaitCommands(v *view) bool {
	_, in := r.await(15*second, func() bool { return len(v.waiting) == 0 })
	return in
}

// believer returns one of others that lists dead and has not declared it down, or nil.
func (r *Run) believer(others []*world.Host, dead *world.Host) *world.Host {
	for _, h := range others {
		if r.seesAlive(h, dead) {
			return h
		}
	}
	return nil
}
