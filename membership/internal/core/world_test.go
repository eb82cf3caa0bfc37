package core_test

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/membership/internal/replica"
)

// A world runs nodes over links that deliver messages in order after one millisecond. A
// link can be established whenever both nodes run and are not partitioned. Package sim
// covers all other faults.
type world struct {
	t      *testing.T
	now    time.Time
	rng    *rand.Rand
	queue  queue
	seq    int
	names  []string
	nodes  map[string]*member
	apart  func(a, b string) bool // reports whether the two are partitioned
	config core.Config
	narrow bool                                      // split every message into its smallest parts
	loses  func(from string, m message.Message) bool // reports whether to drop a message; nil drops none
	behind time.Duration                             // how far a node's clock is behind at startup only
	ahead  map[string]time.Duration                  // how far a node's clock is ahead when it receives a message
	leases bool                                      // grant every request for the lease; otherwise none is answered
	rules  map[string]bool                           // those that have applied on any node
	frozen map[string][]func(m *member, out *effect.Output)
}

type member struct {
	*core.Node
	name   string
	life   int
	links  map[string]bool
	kept   map[string]bool
	addrs  map[string]string // the address that it last requested for each link
	events []effect.Event
	done   map[message.Ticket]effect.Done
	disk   *effect.State
}

type event struct {
	at  time.Time
	seq int
	do  func()
}

type queue []event

func (q queue) Len() int { return len(q) }
func (q queue) Less(i, j int) bool {
	return q[i].at.Before(q[j].at) || q[i].at.Equal(q[j].at) && q[i].seq < q[j].seq
}
func (q queue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *queue) Push(x any)   { *q = append(*q, x.(event)) }
func (q *queue) Pop() any     { e := (*q)[len(*q)-1]; *q = (*q)[:len(*q)-1]; return e }

func newWorld(t *testing.T, c core.Config, names ...string) *world {
	w := &world{
		t: t, now: time.UnixMilli(1_700_000_000_000), rng: rand.New(rand.NewPCG(1, 1)), nodes: make(map[string]*member),
		apart: func(a, b string) bool { return false }, config: c, rules: make(map[string]bool),
	}
	w.config.Observer = func(decision, rule string) { w.rules[decision+"/"+rule] = true }
	for _, name := range names {
		w.start(name, effect.State{Rec: liveness.Rec{Node: name}})
	}
	return w
}

func (w *world) period() time.Duration { return max(w.config.Period, time.Second) }

func (w *world) after(d time.Duration, do func()) {
	w.seq++
	heap.Push(&w.queue, event{w.now.Add(d), w.seq, do})
}

// start starts a node from a saved state, without links.
func (w *world) start(name string, s effect.State) *member {
	if !slices.Contains(w.names, name) {
		w.names = append(w.names, name)
	}
	life := 1
	if old := w.nodes[name]; old != nil {
		life = max(old.life, -old.life) + 1
	}
	m := &member{name: name, life: life, links: make(map[string]bool), kept: make(map[string]bool), addrs: make(map[string]string), done: make(map[message.Ticket]effect.Done)}
	w.nodes[name] = m
	clock := w.now.Add(-w.behind)
	s.Rec = liveness.Boot(clock, s.Rec, w.rng)
	s.Rec.Addr = name + ":1"
	var out effect.Output
	m.Node = core.New(clock, w.config, s, rand.New(rand.NewPCG(w.rng.Uint64(), 1)), &out)
	w.carryOut(m, &out)
	return m
}

// kill crashes a node.
func (w *world) kill(name string) {
	m := w.nodes[name]
	m.life = -m.life
	for _, other := range w.names {
		if m.links[other] {
			w.cut(name, other, true)
		}
	}
}

func (w *world) running(name string) *member {
	if m := w.nodes[name]; m != nil && m.life > 0 {
		return m
	}
	return nil
}

// do applies an input to a running node, and executes its output.
func (w *world) do(name string, input func(m *member, out *effect.Output)) {
	m := w.running(name)
	if m == nil {
		return
	}
	if inputs, is := w.frozen[name]; is {
		w.frozen[name] = append(inputs, input)
		return
	}
	var out effect.Output
	input(m, &out)
	w.carryOut(m, &out)
}

// freeze pauses a node. Its inputs are queued until thaw.
func (w *world) freeze(name string) { w.frozen = map[string][]func(*member, *effect.Output){name: nil} }

// thaw resumes a paused node, which gets a tick before its queued inputs.
func (w *world) thaw(name string) {
	inputs := w.frozen[name]
	delete(w.frozen, name)
	w.do(name, func(m *member, out *effect.Output) { m.Tick(w.now, out) })
	for _, input := range inputs {
		w.do(name, input)
	}
}

func (w *world) carryOut(m *member, out *effect.Output) {
	name, life := m.name, m.life
	for _, s := range out.Sends {
		if !m.links[s.To] || w.loses != nil && w.loses(name, s.Msg) {
			continue
		}
		for _, msg := range w.parts(s.Msg) {
			w.after(time.Millisecond, func() {
				if to := w.running(s.To); to != nil && to.links[name] {
					w.do(s.To, func(m *member, out *effect.Output) { m.Receive(w.now.Add(w.ahead[s.To]), name, msg, out) })
				}
			})
		}
	}
	for _, l := range out.Links {
		switch l.Op {
		case effect.Keep, effect.Dial:
			m.addrs[l.Node] = l.Addr
			m.kept[l.Node] = m.kept[l.Node] || l.Op == effect.Keep
			w.after(0, func() { w.dial(name, life, l.Node, l.Op == effect.Keep) })
		case effect.Drop:
			delete(m.kept, l.Node)
			w.after(2*time.Millisecond, func() { w.cut(name, l.Node, false) })
		}
	}
	for _, e := range out.Events {
		if e.Entry != nil && e.Entry.Key() != e.Node {
			w.t.Errorf("event %v of %s has the entry of %s", e.Kind, e.Node, e.Entry.Key())
		}
		m.events = append(m.events, e)
	}
	for _, d := range out.Done {
		if _, again := m.done[d.Ticket]; again {
			w.t.Errorf("%s: command %d ended twice", name, d.Ticket)
		}
		m.done[d.Ticket] = d
	}
	if s := out.Save; s != nil {
		w.after(3*time.Millisecond, func() {
			if w.running(name) == m {
				m.disk = &s.State
				w.do(name, func(m *member, out *effect.Output) { m.Saved(w.now, s.Seq, nil, out) })
			}
		})
	}
	if out.Lease && w.leases {
		w.after(time.Millisecond, func() {
			w.do(name, func(m *member, out *effect.Output) { m.Leased(w.now, true, out) })
		})
	}
	at := m.Deadline()
	w.after(max(0, at.Sub(w.now)), func() {
		if w.running(name) == m && !m.Deadline().After(w.now) {
			w.do(name, func(m *member, out *effect.Output) { m.Tick(w.now, out) })
		}
	})
}

// parts returns the parts in which a message is sent.
func (w *world) parts(m message.Message) (parts []message.Message) {
	if w.narrow {
		for _, part := range message.Split(m) {
			parts = append(parts, w.parts(part)...)
		}
	}
	if parts == nil {
		return []message.Message{m}
	}
	return parts
}

// dial connects two nodes, or reports the failure to the dialer. If again is set, it
// retries for as long as the dialer keeps the link.
func (w *world) dial(from string, life int, to string, again bool) {
	m, other := w.running(from), w.running(to)
	if m == nil || m.life != life || m.links[to] || again && !m.kept[to] {
		return
	}
	if other == nil || w.apart(from, to) {
		w.after(time.Millisecond, func() {
			w.do(from, func(m *member, out *effect.Output) { m.DialFailed(w.now, to, other == nil, out) })
		})
		if again {
			w.after(w.period()/2, func() { w.dial(from, life, to, true) })
		}
		return
	}
	m.links[to], other.links[from] = true, true
	w.do(from, func(m *member, out *effect.Output) { m.LinkUp(w.now, to, out) })
	w.do(to, func(m *member, out *effect.Output) { m.LinkUp(w.now, from, out) })
}

// cut ends the link between two nodes.
func (w *world) cut(a, b string, hard bool) {
	for _, end := range [...][2]string{{a, b}, {b, a}} {
		m := w.nodes[end[0]]
		if m == nil || !m.links[end[1]] {
			continue
		}
		delete(m.links, end[1])
		w.do(end[0], func(m *member, out *effect.Output) { m.LinkDown(w.now, end[1], hard, out) })
		if m.kept[end[1]] {
			w.after(time.Millisecond, func() { w.dial(end[0], m.life, end[1], true) })
		}
	}
}

// partition separates the given groups of nodes. With no arguments, it heals the
// partition.
func (w *world) partition(groups ...[]string) {
	side := func(name string) int {
		return slices.IndexFunc(groups, func(g []string) bool { return slices.Contains(g, name) })
	}
	w.apart = func(a, b string) bool { return side(a) != side(b) }
	for i, a := range w.names {
		for _, b := range w.names[i+1:] {
			if w.apart(a, b) {
				w.cut(a, b, false)
			}
		}
	}
}

// run advances the simulated time by d.
func (w *world) run(d time.Duration) {
	end := w.now.Add(d)
	for steps := 0; len(w.queue) > 0 && !w.queue[0].at.After(end); steps++ {
		e := heap.Pop(&w.queue).(event)
		if e.at.After(w.now) {
			w.now, steps = e.at, 0
		}
		if steps > 1_000_000 {
			w.t.Fatalf("time stands still at %v", w.now)
		}
		e.do()
	}
	w.now = end
}

// command runs f on a node, and returns the result of its ticket. It fails the test after
// 20 simulated seconds.
func (w *world) command(name string, f func(m *member, out *effect.Output) message.Ticket) effect.Done {
	w.t.Helper()
	var ticket message.Ticket
	w.do(name, func(m *member, out *effect.Output) { ticket = f(m, out) })
	m := w.nodes[name]
	for range 2000 {
		if d, ok := m.done[ticket]; ok {
			return d
		}
		w.run(10 * time.Millisecond)
	}
	w.t.Fatalf("%s: command %d does not end", name, ticket)
	return effect.Done{}
}

func (w *world) meet(a, b string) error {
	w.t.Helper()
	w.dial(a, w.nodes[a].life, b, false)
	return w.command(a, func(m *member, out *effect.Output) message.Ticket { return m.Meet(w.now, b, out) }).Err
}

func (w *world) rejoin(a, b string) error {
	w.t.Helper()
	w.dial(a, w.nodes[a].life, b, false)
	return w.command(a, func(m *member, out *effect.Output) message.Ticket { return m.Rejoin(w.now, b, out) }).Err
}

func (w *world) remove(by string, ids ...string) error {
	w.t.Helper()
	return w.command(by, func(m *member, out *effect.Output) message.Ticket { return m.Remove(w.now, ids, out) }).Err
}

func (w *world) insert(by, id string, weight uint16) error {
	w.t.Helper()
	return w.command(by, func(m *member, out *effect.Output) message.Ticket {
		return m.Insert(w.now, []replica.Member{{ID: id, Addr: id + ":1", Weight: weight}}, out)
	}).Err
}

func (w *world) update(by, id string, weight uint16) error {
	w.t.Helper()
	return w.command(by, func(m *member, out *effect.Output) message.Ticket {
		return m.Update(w.now, []replica.Member{{ID: id, Weight: weight}}, out)
	}).Err
}

// ring returns a node's members with their weights, such as "a:1 b:2".
func (w *world) ring(name string) string {
	m := w.nodes[name]
	if m.Alone() {
		return name
	}
	var ids []string
	for e := range m.Entries().All() {
		if _, op := e.Winner(m.Settings().Policy); placement.IsNode(e.Key()) && op.Kind == placement.Present {
			ids = append(ids, fmt.Sprint(e.Key(), ":", op.Weight))
		}
	}
	slices.Sort(ids)
	return strings.Join(ids, " ")
}

// agree fails the test unless all the named nodes have the given ring and equal digests.
func (w *world) agree(ring string, names ...string) {
	w.t.Helper()
	for _, name := range names {
		if got := w.ring(name); got != ring {
			w.t.Errorf("%s has the ring [%s], want [%s]", name, got, ring)
		}
		if a, b := w.nodes[name].Digest(), w.nodes[names[0]].Digest(); a != b {
			w.t.Errorf("%s and %s have digests %v and %v", name, names[0], a, b)
		}
	}
}

// count returns the number of events of a kind that node name has emitted about the given
// node.
func (w *world) count(name string, kind effect.EventKind, about string) (n int) {
	for _, e := range w.nodes[name].events {
		if e.Kind == kind && e.Node == about {
			n++
		}
	}
	return n
}

// wantRule fails the test unless a rule of package admission has applied.
func (w *world) wantRule(name string) {
	w.t.Helper()
	if !w.rules[name] {
		w.t.Errorf("the rule %s has not applied", name)
	}
}
