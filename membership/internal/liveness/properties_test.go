package liveness_test

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
)

// A property is a guarantee that the detectors give under one kind of fault. broken
// simulates the fault, and returns a description of the violation, or "". The comment on
// each such function explains its bound. The probe interval is 1 s.
type property struct {
	name   string
	seeds  uint64
	broken func(seed uint64) string
}

var properties = []property{
	{"a killed process is down within 100 ms", 20, killed},
	{"half of a cluster is down within 3 intervals of being killed", 3, halfKilled},
	{"every member is probed at least every two intervals", 5, rounds},
	{"an unresponsive host is down after a few intervals", 20, silent},
	{"half of the hosts are down after they stop responding together", 3, halfSilent},
	{"25% message loss causes no false positive", 5, func(seed uint64) string { return lossy(seed, false) }},
	{"25% packet retransmission causes no false positive", 5, func(seed uint64) string { return lossy(seed, true) }},
	{"members that stall for 8 s at a time cause no false suspicion", 5, stalls},
	{"pauses of 2 s cause no false positive", 5, pauses},
	{"slow members are distinguished from dead ones", 3, slow},
	{"one false accuser brings down no member", 2, liar},
	{"partitions heal, and no side declares its own members down", 5, split},
	{"partitions heal before their links time out", 3, shortSplit},
	{"high latency adds no messages", 1, farAway},
	{"an isolated member declares all others down", 3, cutOff},
	{"a flapping node is tracked and penalized", 3, flapping},
	{"the later of two duplicates gives up the ID", 10, duplicates},
	{"clocks may be an hour apart", 5, clocks},
	{"a node may restart from an old backup", 5, staleDisk},
	{"indirect probes bypass one-way links", 3, oneWay},
	{"a member that receives little rarely accuses others", 5, halfDeaf},
	{"three false accusers bring down few members", 2, liars},
	{"a node that left stays left until it restarts", 5, leaves},
	{"a node's latest record wins", 1, order},
}

func TestProperties(t *testing.T) {
	for _, p := range properties {
		t.Run(p.name, func(t *testing.T) {
			for seed := range testenv.Size(1, p.seeds, p.seeds) {
				if broken := p.broken(seed); broken != "" {
					t.Errorf("seed %d: %s", seed, broken)
				}
			}
		})
	}
}

// All members must detect a killed process within 100 ms: a broken link, a refused
// dial and a few votes take five messages of one millisecond each.
func killed(seed uint64) string {
	w := newWorld(seed)
	n := []int{3, 8, 32, 64, 128}[seed%5]
	w.sparse = n >= 32 && seed%2 == 1
	w.converged(n)
	at := time.Duration(w.rng.Int64N(5e9))
	w.pass(at)
	before := w.sent
	w.crash(w.procs[w.rng.IntN(n)])
	w.pass(100 * time.Millisecond)
	if broken := w.disagreement(); broken != "" {
		return fmt.Sprintf("%d members: %s", n, broken)
	}
	// Each member dials once, and the few that report the crash send to all. In a sparse mesh
	// each report arrives from every neighbor.
	most := 6*n + 20
	if w.sparse {
		most *= 8
	}
	if sent := w.sent - before; sent > most {
		return fmt.Sprintf("%d members needed %d messages, more than %d", n, sent, most)
	}
	return ""
}

// Each survivor may accuse a sixteenth of the members per probe interval, and each dead
// member needs three accusers.
func halfKilled(seed uint64) string {
	w := newWorld(seed)
	w.converged(64)
	w.pass(2 * time.Second)
	for _, i := range w.rng.Perm(64)[:32] {
		w.crash(w.procs[i])
	}
	w.pass(5 * time.Second)
	return w.disagreement()
}

// Each node is probed once per round: at worst early in one round and late in the next.
// With random targets, 1% of the gaps would last 5 probe intervals.
func rounds(seed uint64) string {
	w := newWorld(seed)
	w.converged([]int{2, 3, 16, 64, 128}[seed])
	w.pass(10 * time.Second) // until the round counters are synchronized
	w.lonely = 0
	w.pass(60 * time.Second)
	if w.lonely > 2*time.Second {
		return fmt.Sprintf("a member went without a probe for %v", w.lonely)
	}
	return ""
}

// Each node is probed once per round, so a probe starts within two intervals. The probe
// takes one more, and the node then has log10(n) intervals to refute. memberlist takes 6
// to 12 s; the target is at most 0.6 times that.
func silent(seed uint64) string {
	w := newWorld(seed)
	n := []int{16, 32, 64, 128}[seed%4]
	w.converged(n)
	at := 10*time.Second + time.Duration(w.rng.Int64N(5e9)) // until the round counters are synchronized
	w.pass(at)
	w.procs[w.rng.IntN(n)].silent = true
	w.pass(3*time.Second + time.Duration(max(1, math.Log10(float64(n)))*float64(time.Second)) + 50*time.Millisecond)
	if broken := w.disagreement(); broken != "" {
		return fmt.Sprintf("%d members: %s", n, broken)
	}
	return ""
}

// memberlist takes up to 23 s; the target is at most 0.6 times that.
func halfSilent(seed uint64) string {
	w := newWorld(seed)
	w.converged(64)
	w.pass(10 * time.Second)
	for _, i := range w.rng.Perm(64)[:32] {
		w.procs[i].silent = true
	}
	w.pass(13800 * time.Millisecond)
	return w.disagreement()
}

// No node may be falsely declared down at 25% loss with 64 members. memberlist has 3
// false positives in the same time, with 347 suspicions.
func lossy(seed uint64, repeat bool) string {
	w := newWorld(seed)
	w.converged(64)
	w.loss, w.repeat = 0.25, repeat
	w.pass(60 * time.Second)
	if suspected := w.suspected / 64; suspected > 170 {
		return fmt.Sprintf("%d doubts, more than half of memberlist's", suspected)
	}
	return w.anyFall(func(fall) bool { return true })
}

// anyFall describes the first down declaration that satisfies of, or returns "".
func (w *world) anyFall(of func(fall) bool) string {
	if i := slices.IndexFunc(w.falls, of); i >= 0 {
		return w.falls[i].String()
	}
	return ""
}

// For 45 s, 8 of 64 members stall for 8 s at a time. No member, healthy or stalled,
// may suspect a healthy one or declare it down.
func stalls(seed uint64) string {
	w := newWorld(seed)
	w.delay = 20 * time.Millisecond
	w.converged(64)
	pause := []time.Duration{10 * time.Millisecond, 100 * time.Millisecond, time.Second, 4 * time.Second}[seed%4]
	for _, p := range w.procs[:8] {
		var again func()
		again = func() {
			w.stall(p, 8*time.Second)
			w.in(8*time.Second+pause, again)
		}
		w.in(time.Duration(w.rng.Int64N(8e9)), again)
	}
	var wrong string
	w.changed = func(p *process, c liveness.Change) {
		if w.at[c.New.Node].index >= 8 && c.New.Status != liveness.Alive && wrong == "" {
			wrong = fmt.Sprintf("%s has %s as %s after %v: %s", p.id, c.New.Node, c.New.Status, w.now, c.Why)
		}
	}
	w.pass(45 * time.Second)
	return wrong
}

// A paused node has one interval for the probe and Alpha * log10(64) = 1.8 intervals to
// refute, which is 2.8 s in all.
func pauses(seed uint64) string {
	w := newWorld(seed)
	w.converged(64)
	w.pauses(2 * time.Second)
	w.pass(60 * time.Second)
	return w.anyFall(func(fall) bool { return true })
}

// pauses pauses each process about ten times a minute, for a random duration of up to
// most.
func (w *world) pauses(most time.Duration) {
	for _, p := range w.procs {
		var again func()
		again = func() {
			w.stall(p, time.Duration(w.rng.Int64N(int64(most))))
			w.in(time.Duration(w.rng.Int64N(12e9)), again)
		}
		w.in(time.Duration(w.rng.Int64N(12e9)), again)
	}
}

// Members that take up to 2 s to process a message cannot reply in time. After a few false
// positives, the others adapt to that.
func slow(seed uint64) string {
	w := newWorld(seed)
	w.converged(64)
	for _, p := range w.procs[:8] {
		p.slow = 2 * time.Second
	}
	w.pass(60 * time.Second)
	w.falls = nil
	w.pass(30 * time.Second)
	if n := len(w.falls); n > 8*64 {
		return fmt.Sprintf("%d false alarms at 64 members in half a minute: more than one about each slow member", n)
	}
	return w.anyFall(func(f fall) bool { return f.target.index >= 8 })
}

// After a partition heals, all members must agree within 2 s of the first connection.
// None may ever declare a member of its own side down, although the other side did.
func split(seed uint64) string {
	w := newWorld(seed)
	w.converged(32)
	side := []int{1, 5, 16}[seed%3]
	far := func(a, b *process) bool { return (a.index < side) != (b.index < side) }
	w.cut = far
	w.in(15*time.Second, w.giveUp)
	w.pass(60 * time.Second)
	w.cut = func(_, _ *process) bool { return false }
	healed := w.now
	for came := false; !came; {
		w.pass(10 * time.Millisecond)
		for _, e := range w.procs[0].list {
			came = came || e.up && far(w.procs[0], e.peer)
		}
		if w.now > healed+50*time.Second {
			return "nobody dialed the other side for 50 s"
		}
	}
	w.pass(2 * time.Second)
	if broken := w.disagreement(); broken != "" {
		return broken
	}
	return w.anyFall(func(f fall) bool { return !far(f.observer, f.target) })
}

// A partition may heal before the links across it time out. Each side then has the other
// as down, and does not probe it. But each round also pings one member that is down, which
// lets it refute.
func shortSplit(seed uint64) string {
	w := newWorld(seed)
	w.converged(32)
	w.cut = func(a, b *process) bool { return (a.index < 16) != (b.index < 16) }
	w.pass(14 * time.Second)
	w.cut = func(_, _ *process) bool { return false }
	w.pass(3 * time.Second)
	return w.disagreement()
}

// A round trip of 300 to 450 ms is typical between continents. Once members have measured
// it, each sends only one ping and one ack per probe interval.
func farAway(seed uint64) string {
	w := newWorld(seed)
	w.delay = 150 * time.Millisecond
	w.converged(16)
	w.pass(40 * time.Second)
	before := w.sent
	w.pass(30 * time.Second)
	if sent := w.sent - before; sent > 2*16*31 {
		return fmt.Sprintf("16 idle members send %d messages in 30 Periods", sent)
	}
	return ""
}

// A member that reaches no peer cannot tell whether the fault is its own, so it is slow to
// declare them down. After 15 s the transport closes the silent links, which adds
// evidence.
func cutOff(seed uint64) string {
	w := newWorld(seed)
	w.converged(16)
	w.cut = func(a, b *process) bool { return a.index == 0 || b.index == 0 }
	w.in(15*time.Second, w.giveUp)
	w.pass(60 * time.Second)
	for r := range w.procs[0].d.Records().All() {
		if alone := r.Status == liveness.Down; alone != (r.Node != w.procs[0].id) {
			return fmt.Sprintf("after a minute alone a member has %s as %s", r.Node, r.Status)
		}
	}
	return ""
}

// Every crash and restart is known to all members within 100 ms. A node with a penalty
// above 3 is considered unreliable, and the penalty halves every minute.
func flapping(seed uint64) string {
	w := newWorld(seed)
	w.converged(16)
	p := w.procs[3]
	for range 5 {
		w.pass(3 * time.Second)
		w.crash(p)
		w.pass(100 * time.Millisecond)
		if broken := w.disagreement(); broken != "" {
			return broken
		}
		p = w.restart(p, *p.d.Self(), 0)
		w.pass(100 * time.Millisecond)
		if broken := w.disagreement(); broken != "" {
			return broken
		}
	}
	observer := w.procs[7]
	if now := observer.d.Penalty(observer.clock(), p.id); now < 4 || now > 5 {
		return fmt.Sprintf("five returns within 16 s have a penalty of %v", now)
	}
	w.pass(10 * time.Minute)
	if now := observer.d.Penalty(observer.clock(), p.id); now > 5.0/1024 {
		return fmt.Sprintf("after ten minutes the penalty is still %v", now)
	}
	return ""
}

// Each of two duplicates receives the other's record and supersedes it, and so learns that
// the other is alive. Half of the members are linked to each.
func duplicates(seed uint64) string {
	w := newWorld(seed)
	w.converged(16)
	first := w.procs[0]
	w.pass(2 * time.Second)
	second := w.start(liveness.Boot(epoch.Add(w.now), liveness.Rec{Node: first.id, Addr: "elsewhere"}, w.rng), 0)
	w.at[first.id] = first
	var told []string
	w.clashed = func(p *process, c liveness.Clash) {
		told = append(told, fmt.Sprintf("%d %t", p.index, c.Yield))
		if c.Yield {
			w.crash(p)
		}
	}
	for _, e := range first.list[:7] {
		e.wanted, e.up = false, false
		second.end(e.id).wanted = true
		second.d.Watch(e.id)
		w.after(0, event{kind: linkUp, to: second, from: e.peer})
		w.after(0, event{kind: linkUp, to: e.peer, from: second})
	}
	w.pass(10 * time.Second)
	slices.Sort(told)
	if want := fmt.Sprintf("[%d %t %d %t]", first.index, false, second.index, true); fmt.Sprint(told) != want {
		return fmt.Sprintf("processes and whether they yield: %v, want %v", told, want)
	}
	return w.disagreement()
}

// Wall clocks determine only epochs. A process whose clock is behind its predecessor's
// receives the predecessor's record, and picks a higher epoch.
func clocks(seed uint64) string {
	w := newWorld(seed)
	w.converged(8)
	for i, skew := range []time.Duration{time.Hour, -time.Hour, time.Hour, -time.Hour} {
		last := w.procs[i]
		if i >= 2 {
			last = w.at[w.procs[i-2].id]
		}
		w.crash(last)
		if i >= 2 {
			w.pass(time.Second) // it is declared down before it restarts
		}
		w.restart(last, liveness.Rec{}, skew)
		w.pass(time.Second)
		if broken := w.disagreement(); broken != "" {
			return fmt.Sprintf("after a restart with a clock %v ahead: %s", skew, broken)
		}
	}
	return ""
}

// A restored backup has an old epoch and the same UID. The clock may have been set back,
// too.
func staleDisk(seed uint64) string {
	w := newWorld(seed)
	w.converged(8)
	p := w.procs[1]
	old := *p.d.Self()
	for range 3 {
		w.crash(p)
		w.pass(time.Second)
		p = w.restart(p, *p.d.Self(), 0)
		w.pass(time.Second)
	}
	w.crash(p)
	w.pass(time.Second)
	w.restart(p, old, -24*time.Hour)
	w.pass(time.Second)
	return w.disagreement()
}

// Two members that cannot reach each other use indirect probes. At most two of the three
// helpers have the same fault, so no member is even suspected.
func oneWay(seed uint64) string {
	w := newWorld(seed)
	w.converged(16)
	w.cut = func(from, to *process) bool {
		return from.index == 0 && to.index == 1 || from.index == 2 && to.index < 2 || from.index+to.index == 17
	}
	w.pass(2 * time.Minute)
	if w.suspected > 0 {
		return fmt.Sprintf("%d doubts", w.suspected)
	}
	return ""
}

// One member receives from only 3 of its 31 peers, while all receive from it. Other
// detectors would raise false suspicions indefinitely. This member learns of its fault
// from the three peers and from refutations, and then suspects a node about every 30 s
// instead of every 5 s.
func halfDeaf(seed uint64) string {
	w := newWorld(seed)
	w.converged(32)
	w.cut = func(from, to *process) bool { return to.index == 0 && from.index > 3 }
	w.pass(30 * time.Second)
	accused := 0
	w.changed = func(_ *process, c liveness.Change) {
		if c.Why == "reported by "+w.procs[0].id {
			accused++
		}
	}
	w.pass(150 * time.Second)
	if accused > 5*31 {
		return fmt.Sprintf("it made 31 members doubt others %d times in two and a half minutes", accused)
	}
	return w.anyFall(func(f fall) bool { return f.target.index != 0 })
}

// lie makes the liars accuse all other members, once per probe interval for ten intervals.
func (w *world) lie(liars []*process) {
	for i := range 10 {
		w.in(time.Duration(i)*time.Second, func() {
			var lies news
			for _, target := range w.procs[len(liars):] {
				for i := range 3 { // a sole liar repeats its accusation three times
					r := target.d.Self()
					lies.accusations = append(lies.accusations, liveness.Accusation{
						Target: target.id, UID: r.UID, Epoch: r.Epoch, Inc: r.Inc, From: liars[i%len(liars)].id, Hard: true,
					})
				}
			}
			w.procs[0].tell(&lies, nil)
		})
	}
	w.pass(10 * time.Second)
}

// Hard evidence needs three accusers, so a node can refute a single false one.
func liar(seed uint64) string {
	w := newWorld(seed)
	w.converged(64)
	w.lie(w.procs[:1])
	return w.anyFall(func(fall) bool { return true })
}

// Three members are a quorum. But each may accuse only a sixteenth of the 64 members per
// probe interval, so four are declared down in each interval, and then refute.
func liars(seed uint64) string {
	w := newWorld(seed)
	w.converged(64)
	w.lie(w.procs[:3])
	if n := len(w.falls); n > 11*4*64 {
		return fmt.Sprintf("%d false alarms at 64 members in 10 Periods", n)
	}
	w.pass(12 * time.Second)
	return w.disagreement()
}

// A node that leaves closes its links just as a crashed node does, but must be reported as
// left.
func leaves(seed uint64) string {
	w := newWorld(seed)
	w.converged(16)
	p := w.procs[2]
	w.pass(time.Second)
	p.d.Leave(p.clock(), &p.out)
	p.settle()
	w.pass(5 * time.Millisecond)
	w.crash(p)
	w.pass(10 * time.Second)
	for _, q := range w.procs {
		if r, _ := q.d.Records().Get(p.id); r.Status != liveness.Left {
			return fmt.Sprintf("%s has it as %s", q.id, r.Status)
		}
	}
	if len(w.falls) > 0 {
		return w.falls[0].String()
	}
	w.restart(p, liveness.Rec{}, -time.Hour)
	w.pass(time.Second)
	return w.disagreement()
}
