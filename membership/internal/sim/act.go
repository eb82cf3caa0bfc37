package sim

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/membership/internal/replica"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// A moment is the kind of an alarm.
type moment uint64

const (
	begins moment = iota
	ends
	toggles // of Flap
	givesUp // cancels a command that is still waiting
	judges  // checks a broadcast, whose number takes the place of the step's
	looks   // runs a seed search, given its number
	leases  // answers the lease request of a host, given its index
	follows // starts the client
	beats   // renews the registration of a host, given its index
	moments
)

// alarm returns the argument of an alarm for a step.
func alarm(step int, m moment) uint64 { return uint64(step)*uint64(moments) + uint64(m) }

// alarm handles an alarm that has fired.
func (r *Run) alarm(arg uint64) {
	i, m := int(arg/uint64(moments)), moment(arg%uint64(moments))
	switch m {
	case judges:
		r.judge(i)
		return
	case leases:
		// Always deny the lease, so that a node evicts only if it needs none.
		r.world.Do(r.world.Hosts()[i], func(_ world.Process, now time.Time, out *effect.Output) { r.views[i].node.Leased(now, false, out) })
		return
	case follows:
		r.world.Start(r.client.host)
		return
	case beats:
		r.beat(r.world.Hosts()[i])
		return
	case looks:
		r.search(i)
		return
	}
	s := r.plan.Steps[i]
	h := r.world.Hosts()[s.Host]
	switch {
	case m == givesUp:
		if !r.cancel(h, s) {
			r.world.Wake(r.world.Now()+second, arg)
		}
	case !s.Do.Fault():
		if r.command(h, s) {
			r.world.Wake(r.world.Now()+5*second, alarm(i, givesUp))
		}
	case m == toggles:
		r.flap(i, s)
	default:
		r.world.Logf("%v %s", s, [...]string{"begins", "ends"}[m])
		r.fault(i, s, m == begins)
	}
}

// command gives a command to the node of a host, and reports whether the node could take it.
func (r *Run) command(h *world.Host, s Step) bool {
	other := r.world.Hosts()[s.Other]
	return r.world.Do(h, func(_ world.Process, now time.Time, out *effect.Output) {
		r.world.Logf("%v", s)
		r.Stats.Steps[s.Do]++
		v := &r.views[h.Index]
		n := v.node
		member := replica.Member{ID: other.Node, Addr: other.Addr, Weight: uint16(s.N)}
		r.order(h, other, s.Do)
		var t message.Ticket
		switch s.Do {
		case Meet:
			if other.Node != h.Node {
				r.world.Connect(h, other)
			}
			t = n.Meet(now, other.Node, out)
		case Insert:
			t = n.Insert(now, []replica.Member{member}, out)
		case InsertAll:
			t = n.Insert(now, r.everybody(), out)
		case Update:
			t = n.Update(now, []replica.Member{member}, out)
		case Remove:
			t = n.Remove(now, []string{other.Node}, out)
		case Leave:
			t = n.Leave(now, out)
		case Join:
			t = n.Join(now, [...]string{"ring", "other"}[s.N], out)
		case SetMeta:
			n.SetMeta(now, h.Addr, r.plan.Hosts[h.Index].Zone, fmt.Append(nil, r.world.Now()), out)
			return
		case Broadcast:
			t = r.broadcast(h, now, out)
		case Configure:
			t = n.Configure(now, placement.Settings{Weight: 3, Copies: 2, Policy: placement.Policy(s.N)}, out)
		}
		v.waiting[t] = s
	})
}

// order records the operations that a command requests, for [Run.checkAsked] and [Run.exempts].
func (r *Run) order(h, other *world.Host, v Verb) {
	request := func(reason placement.Reason, id string) {
		r.orders[order{h.Index, reason, id}] = true
		r.noteCommand(id)
	}
	if (v == Insert || v == InsertAll || v == Update) && r.views[h.Index].node.Alone() {
		request(placement.Founded, h.Node) // a standalone node first enters a new ring itself
	}
	switch v {
	case Meet:
		r.noteCommand(h.Node, other.Node)
	case Insert:
		request(placement.Inserted, other.Node)
	case InsertAll:
		for _, m := range r.everybody() {
			request(placement.Inserted, m.ID)
		}
	case Update:
		request(placement.Updated, other.Node)
	case Remove:
		request(placement.Removed, other.Node)
	case Configure:
		request(placement.Updated, placement.Config)
	case Leave:
		request(placement.Left, h.Node)
	}
}

// everybody returns all nodes of the plan, except ghosts and duplicates.
func (r *Run) everybody() (all []replica.Member) {
	for i, h := range r.world.Hosts() {
		if !r.plan.Hosts[i].Ghost && !r.plan.Hosts[i].Duplicate {
			all = append(all, replica.Member{ID: h.Node, Addr: h.Addr})
		}
	}
	return all
}

// cancel cancels a node's command, as a caller does when its context ends. It reports false if
// the node cannot take input now.
func (r *Run) cancel(h *world.Host, s Step) bool {
	v := &r.views[h.Index]
	for _, t := range slices.Sorted(maps.Keys(v.waiting)) {
		if v.waiting[t] == s {
			return !h.Running() || r.world.Do(h, func(_ world.Process, now time.Time, out *effect.Output) { v.node.Cancel(now, t, out) })
		}
	}
	return true
}

var errFull = errors.New("no space left on device")

// fault starts or ends the fault of a step.
func (r *Run) fault(i int, s Step, on bool) {
	w, h := r.world, r.world.Hosts()[s.Host]
	if on {
		r.Stats.Steps[s.Do]++
		if s.Do != Flap { // flap schedules its own toggles
			w.Wake(s.At+s.For, alarm(i, ends))
		}
	}

	switch s.Do {
	case Crash:
		r.crash(h, s, on)
	case Stall:
		r.harm(on, h)
		if on && h.Running() {
			w.Stall(h, s.For)
		}
	case Cut:
		r.impair(on, h, w.Hosts()[s.Other], world.Fault{Cut: true})
	case Split:
		crosses := func(a, b int) bool { return s.N>>a&1 != s.N>>b&1 } // bit i of N is host i's side
		r.everyPath(on, world.Fault{Cut: true}, crosses)
	case Flap:
		r.flap(i, s)
	case Slow:
		touchesHost := func(a, b int) bool { return a == s.Host || b == s.Host }
		r.everyPath(on, world.Fault{Slow: time.Duration(s.N) * time.Millisecond}, touchesHost)
	case Lag:
		r.everyPath(on, world.Fault{Lag: s.N}, nil)
		// Retransmissions outlast the fault, so every host counts as disturbed for longer.
		for i := range r.trouble {
			r.trouble[i].since = max(r.trouble[i].since, w.Now()+lagsFor)
		}
	case Harsh:
		r.everyPath(on, world.Fault{Lose: s.N, Repeat: s.N, Swap: s.N}, nil)
	case FullDisk:
		h.Disk.Err = nil
		if on {
			h.Disk.Err = errFull
		}
	case Duplicate:
		r.duplicate(h, w.Hosts()[s.Other], on)
	case Start:
		if on {
			r.startPod(h, Comeback(s.N))
		}
	case Stop:
		r.stopPod(h, Manner(s.N), on)
	case Replay:
		for range s.N {
			w.Replay()
		}
	}
}

// lagsFor bounds the delay of a message that was sent while paths lagged. It is long because
// retransmissions back off.
const lagsFor = 13 * second

// harm records the start or end of a fault on the given hosts.
func (r *Run) harm(on bool, hosts ...*world.Host) {
	for _, h := range hosts {
		t := &r.trouble[h.Index]
		t.since = max(t.since, r.world.Now())
		if on {
			t.now++
		} else {
			t.now--
		}
	}
}

func (r *Run) impair(on bool, a, b *world.Host, f world.Fault) {
	if a == b {
		return
	}
	r.harm(on, a, b)
	r.client.impair(r.world, on, a, b, f)
	if on {
		r.world.Impair(a, b, f)
	} else {
		r.world.Mend(a, b, f)
	}
}

// everyPath adds or removes a fault on the paths that which selects, or on all if it is nil.
func (r *Run) everyPath(on bool, f world.Fault, which func(a, b int) bool) {
	for i, a := range r.world.Hosts() {
		for j, b := range r.world.Hosts() {
			if which == nil || which(i, j) {
				r.impair(on, a, b, f)
			}
		}
	}
}

// crash kills the process of a host or, if on is false, restarts it from its disk.
func (r *Run) crash(h *world.Host, s Step, on bool) {
	r.harm(on, h)
	how := Comeback(s.N)
	if on {
		r.world.Kill(h, how&NoPower != 0)
		return
	}
	if h.Running() {
		return // another crash ended before this one
	}
	if how&OldDisk != 0 {
		h.Disk.Age(1 + s.N%3)
	}
	if how&EmptyDisk != 0 {
		h.Disk.Wipe()
	}
	if how&Elsewhere != 0 {
		r.world.Move(h)
	}
	if how&OtherTime != 0 {
		h.Skew.Offset = -h.Skew.Offset / 2
	}
	r.start(h)
}

// flap toggles the cut between two hosts, and schedules the next toggle.
func (r *Run) flap(i int, s Step) {
	w := r.world
	a, b := w.Hosts()[s.Host], w.Hosts()[s.Other]
	on := !r.flapping[i]
	if w.Now() >= s.At+s.For {
		if on {
			return
		}
	} else {
		w.Wake(min(w.Now()+time.Duration(100+s.For.Milliseconds()%1900)*time.Millisecond, s.At+s.For), alarm(i, toggles))
	}
	r.flapping[i] = on
	r.impair(on, a, b, world.Fault{Cut: true})
	r.impair(on, b, a, world.Fault{Cut: true})
}

// duplicate starts a second process with a node's ID and makes it meet a member or, if on is
// false, kills it.
func (r *Run) duplicate(h, dup *world.Host, on bool) {
	r.harm(on, h)
	if on {
		r.start(dup)
		for _, o := range r.members() {
			if o.Node != h.Node {
				r.command(dup, Step{Do: Meet, Host: dup.Index, Other: o.Index})
				break
			}
		}
	} else {
		r.world.Kill(dup, false)
	}
}
