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

// A promise is what detectors keep to in some kind of trouble. broken runs the
// trouble and returns what they did not keep to, or "". The comment of each says
// where its bound comes from; a Period is 1 s.
type promise struct {
	name   string
	seeds  uint64
	broken func(seed uint64) string
}

var promises = []promise{
	{"a process that was killed is down within 100 ms", 20, killed},
	{"so is half of a cluster within 3 Periods", 3, halfKilled},
	{"nobody goes without a probe for two Periods", 5, rounds},
	{"a host that fell silent is down after a few Periods", 20, silent},
	{"so is half of the hosts, if they fall silent at once", 3, halfSilent},
	{"a quarter of all messages may be lost", 5, func(seed uint64) string { return lossy(seed, false) }},
	{"a quarter of all packets may be sent again", 5, func(seed uint64) string { return lossy(seed, true) }},
	{"members that stand still for 8 s at a time harm nobody else", 5, stalls},
	{"anybody may stand still for 2 s", 5, pauses},
	{"who is slow is told from who is dead", 3, slow},
	{"one liar brings down nobody", 2, liar},
	{"partitions heal, and the sides keep their own", 5, split},
	{"partitions heal too while links wait", 3, shortSplit},
	{"members far from each other say no more", 1, farAway},
	{"a member that is cut off finds itself alone", 3, cutOff},
	{"a node that comes and goes is followed, and remembered for it", 3, flapping},
	{"of two processes with one id the later yields", 10, duplicates},
	{"clocks may be an hour apart", 5, clocks},
	{"a node may begin anew with a disk of long ago", 5, staleDisk},
	{"links that work one way only are worked around", 3, oneWay},
	{"who hears little accuses nobody", 5, halfDeaf},
	{"three liars bring down few", 2, liars},
	{"who left stays so until it begins anew", 5, leaves},
	{"what a node says last holds", 1, order},
}

func TestPromises(t *testing.T) {
	for _, p := range promises {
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
	// Each member dials once, and the few that speak are heard by all; from each
	// neighbour, where links are few.
	most := 6*n + 20
	if w.sparse {
		most *= 8
	}
	if sent := w.sent - before; sent > most {
		return fmt.Sprintf("%d members needed %d messages, more than %d", n, sent, most)
	}
	return ""
}

// Those that are left can vote against a sixteenth of all in a Period, and three of
// them must vote against each of the dead.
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

// Each node is probed once in a round, early in one and late in the next at worst. Where
// members pick by chance it takes 5 Periods in one case of a hundred.
func rounds(seed uint64) string {
	w := newWorld(seed)
	w.converged([]int{2, 3, 16, 64, 128}[seed])
	w.pass(10 * time.Second) // until all count rounds together
	w.lonely = 0
	w.pass(60 * time.Second)
	if w.lonely > 2*time.Second {
		return fmt.Sprintf("a member went without a probe for %v", w.lonely)
	}
	return ""
}

// Each node is probed once in a round, so that it takes two Periods at most until
// somebody notices. A probe takes one more, and then the node has log10(n) to object.
// memberlist takes 6 to 12 s; the target is at most 0.6 times that.
func silent(seed uint64) string {
	w := newWorld(seed)
	n := []int{16, 32, 64, 128}[seed%4]
	w.converged(n)
	at := 10*time.Second + time.Duration(w.rng.Int64N(5e9)) // until all count rounds together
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

// anyFall describes the first of the falls that a condition holds for.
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

// A node has the Period of a probe and Alpha * log10(64) = 1.8 more to object, which
// is 2.8 s.
func pauses(seed uint64) string {
	w := newWorld(seed)
	w.converged(64)
	w.pauses(2 * time.Second)
	w.pass(60 * time.Second)
	return w.anyFall(func(fall) bool { return true })
}

// pauses has each process stand still for up to most, some ten times a minute.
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

// Members that take up to 2 s to get to a message cannot answer in time. After some
// false alarms the others know that.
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

// A partition may end before the links across it are given up. Each side has the other
// as down then, so that nobody there has a turn; but one of them is reminded in each.
func shortSplit(seed uint64) string {
	w := newWorld(seed)
	w.converged(32)
	w.cut = func(a, b *process) bool { return (a.index < 16) != (b.index < 16) }
	w.pass(14 * time.Second)
	w.cut = func(_, _ *process) bool { return false }
	w.pass(3 * time.Second)
	return w.disagreement()
}

// A round trip of 300 to 450 ms is that between continents. Members learn it, and then
// a ping and its answer in each Period are all.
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

// A member that reaches nobody does not know whether it is the others or itself. It
// is slow to judge, but once its links are given up, after 15 s, it has the word of
// the transport, too.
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

// Each end and each beginning is known everywhere after 100 ms. What is above 3 is
// better not relied on, says Penalty; half of it is worn off in each minute.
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

// Each process hears of the other and goes above it, and so each learns that the
// other lives. Half of the members have links to one of them, half to the other.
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

// Clocks make epochs, and nothing else. A process whose clock is behind that of its
// predecessor hears of it, and goes above it.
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
			w.pass(time.Second) // it is down before it comes back
		}
		w.restart(last, liveness.Rec{}, skew)
		w.pass(time.Second)
		if broken := w.disagreement(); broken != "" {
			return fmt.Sprintf("after a restart with a clock %v ahead: %s", skew, broken)
		}
	}
	return ""
}

// A disk that was restored has an old epoch on it, and the same UID. The clock may
// have been set back, too.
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

// Two members that do not reach each other reach others that do. Of the three that are
// asked at most two have the same trouble, so nobody is even doubted.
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

// A member that hears 3 of 31 others, while all hear it, is what keeps other
// detectors busy for ever. It learns from those that it does hear that the rest do
// not reach it, and from those that object to its doubts. It then doubts a node in half
// a minute, and not one in every five seconds.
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

// lie has some members accuse all others, ten times in ten Periods.
func (w *world) lie(liars []*process) {
	for i := range 10 {
		w.in(time.Duration(i)*time.Second, func() {
			var lies news
			for _, target := range w.procs[len(liars):] {
				for i := range 3 { // one liar says it three times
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

// Hard evidence is what three have, and a node may object to what one says.
func liar(seed uint64) string {
	w := newWorld(seed)
	w.converged(64)
	w.lie(w.procs[:1])
	return w.anyFall(func(fall) bool { return true })
}

// Three members are a quorum. But each may accuse only a sixteenth of 64 members in a
// Period, so that four go down in each, and come back.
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

// A node that leaves closes its links like one that dies.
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
