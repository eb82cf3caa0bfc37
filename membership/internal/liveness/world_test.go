package liveness_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/merkle"
)

// epoch is the start time of every simulation.
var epoch = time.UnixMilli(1_700_000_000_000)

// A world runs detectors over a simulated network. It is deterministic for a given seed,
// using one goroutine, a virtual clock and an event heap. It stands in for package core
// with minimal versions of redialing, gossip (sent directly to all members, or between
// neighbors in a sparse world), and anti-entropy when the digests on pings differ.
type world struct {
	now    time.Duration
	rng    *rand.Rand
	events []event
	count  uint64 // the number of events scheduled so far
	procs  []*process
	at     map[string]*process // the process that listens at each ID's address
	config liveness.Config
	sparse bool

	delay  time.Duration // the latency of a message, plus up to 50% jitter
	loss   float64       // the probability that a message is lost
	repeat bool          // retransmit lost messages and delay later ones, as TCP does
	cut    func(from, to *process) bool

	sent      int    // the number of messages sent
	trace     uint64 // a hash of all status changes
	falls     []fall
	suspected int           // the number of times that a member marked a node as suspect
	lonely    time.Duration // the longest time that a member was not pinged
	changed   func(observer *process, c liveness.Change)
	clashed   func(p *process, c liveness.Clash)
}

// A fall records that a member marked a node as down.
type fall struct {
	at       time.Duration
	observer *process
	target   *process
	why      string
}

func (f fall) String() string {
	return fmt.Sprintf("%s has %s as down after %v: %s", f.observer.id, f.target.id, f.at, f.why)
}

// A process is a member with its links.
type process struct {
	w     *world
	index int
	id    string
	d     *liveness.Detector
	out   liveness.Output
	skew  time.Duration // the offset of its clock

	dead    bool          // crashed: dials to it are refused
	silent  bool          // unresponsive: it sends nothing, and dials to it time out
	stalled time.Duration // the time at which its pause ends
	slow    time.Duration // the maximum delay before it handles an event
	busy    time.Duration // the time at which it has handled its backlog
	pinged  time.Duration // the time at which it was last pinged
	later   []event       // the events queued during a pause

	ends    map[string]*end
	list    []*end // the ends, in order of creation
	tick    time.Duration
	syncing bool
}

// An end is one side of a link, whether or not the link is up.
type end struct {
	peer    *process // the other side; nil if the link was never up
	id      string
	up      bool
	wanted  bool // redialed whenever it is down
	dialing bool
	pause   time.Duration
	last    time.Duration // the arrival time of the last message sent
}

type event struct {
	at       time.Duration
	count    uint64
	kind     kind
	to, from *process
	msg      any
	sum      uint64 // the digest of the sender's table, on pings and acks
}

type kind uint8

const (
	tick kind = iota
	deliver
	linkUp
	linkBroke  // closed by the peer's system
	linkSilent // timed out by the transport
	dialRefused
	dialTimedOut
	redial
	startSync
	script
)

// news is a gossip message.
type news struct {
	recs        []*liveness.Rec
	accusations []liveness.Accusation
	few         bool // learned through anti-entropy, and forwarded to only three peers
}

// A table is one message of an anti-entropy exchange. The first two steps are empty, and
// the last two carry records.
type table struct {
	step int
	recs merkle.Map[*liveness.Rec]
}

func newWorld(seed uint64) *world {
	return &world{
		rng: rand.New(rand.NewPCG(seed, 1)), at: make(map[string]*process), delay: 500 * time.Microsecond,
		cut:     func(_, _ *process) bool { return false },
		changed: func(*process, liveness.Change) {}, clashed: func(*process, liveness.Clash) {},
	}
}

// start starts a process that knows no other member.
func (w *world) start(rec liveness.Rec, skew time.Duration) *process {
	p := &process{w: w, index: len(w.procs), id: rec.Node, skew: skew, ends: make(map[string]*end), tick: -1}
	p.d = liveness.New(p.clock(), w.config, rec, rand.New(rand.NewPCG(w.rng.Uint64(), 2)))
	w.procs = append(w.procs, p)
	w.at[p.id] = p
	return p
}

// converged starts n processes that know each other. They are linked in a full mesh, or in
// a sparse world to neighbors at fixed distances around a circle. Their start times are
// spread over about 10 s.
func (w *world) converged(n int) {
	var recs merkle.Map[*liveness.Rec]
	for i := range n {
		w.pass(time.Duration(w.rng.Int64N(int64(20*time.Second) / int64(n))))
		r := liveness.Boot(epoch, liveness.Rec{Node: fmt.Sprintf("n%d", i), Zone: fmt.Sprintf("z%d", i%3)}, w.rng)
		p := w.start(r, 0)
		p.settle()
		recs.Set(p.d.Self())
	}
	for i, p := range w.procs {
		p.d.Restore(&recs)
		p.d.Resize(n)
		if w.sparse {
			for _, step := range []int{1, 7, n / 11, n / 3} {
				w.link(p, w.procs[(i+step)%n])
			}
			continue
		}
		for _, q := range w.procs[:i] {
			w.link(q, p)
		}
	}
	for _, p := range w.procs {
		p.settle()
	}
}

func (w *world) link(p, q *process) {
	for _, pair := range [][2]*process{{p, q}, {q, p}} {
		e := pair[0].end(pair[1].id)
		e.peer, e.up, e.wanted = pair[1], true, true
		pair[0].d.Watch(pair[1].id)
		pair[0].d.Up(pair[0].clock(), pair[1].id, &pair[0].out)
	}
}

func (p *process) end(id string) *end {
	e := p.ends[id]
	if e == nil {
		e = &end{id: id}
		p.ends[id] = e
		p.list = append(p.list, e)
	}
	return e
}

func (p *process) clock() time.Time { return epoch.Add(p.w.now + p.skew) }

func (p *process) running() bool { return !p.dead && !p.silent }

// after schedules an event.
func (w *world) after(d time.Duration, e event) {
	w.count++
	e.at, e.count = w.now+d, w.count
	h := append(w.events, e)
	i := len(h) - 1
	for i > 0 && h[i].before(&h[(i-1)/2]) {
		h[i], h[(i-1)/2] = h[(i-1)/2], h[i]
		i = (i - 1) / 2
	}
	w.events = h
}

func (e *event) before(f *event) bool { return e.at < f.at || e.at == f.at && e.count < f.count }

func (w *world) pop() event {
	h := w.events
	first, last := h[0], len(h)-1
	moved := h[last]
	h[last] = event{}
	h = h[:last]
	i := 0
	for {
		child := 2*i + 1
		if child >= last {
			break
		}
		if child+1 < last && h[child+1].before(&h[child]) {
			child++
		}
		if !h[child].before(&moved) {
			break
		}
		h[i] = h[child]
		i = child
	}
	if last > 0 {
		h[i] = moved
	}
	w.events = h
	return first
}

// in schedules f to run after d.
func (w *world) in(d time.Duration, f func()) { w.after(d, event{kind: script, msg: f}) }

// pass advances time by d. It panics if the members busy-loop. For comparison, when half
// of them crash, each survivor handles about 70 events a second.
func (w *world) pass(d time.Duration) {
	until, most := w.now+d, w.count+500*uint64(len(w.procs))*uint64(d/time.Second+1)
	for len(w.events) > 0 && w.events[0].at <= until {
		if w.count > most {
			panic(fmt.Sprintf("%d members do not rest after %v", len(w.procs), w.now))
		}
		e := w.pop()
		w.now = e.at
		if e.kind == script {
			e.msg.(func())()
			continue
		}
		e.to.handle(e)
	}
	w.now = until
}

// travel returns how long a message takes, and whether it arrives.
func (w *world) travel(from, to *process) (time.Duration, bool) {
	if !from.running() || w.cut(from, to) {
		return 0, false
	}
	d := w.delay + time.Duration(w.rng.Int64N(int64(w.delay)/2+1))
	for pause := 200 * time.Millisecond; w.loss > 0 && w.rng.Float64() < w.loss; pause *= 2 {
		if !w.repeat {
			return 0, false
		}
		d += pause
	}
	return d, true
}

// send sends a message over a link.
func (p *process) send(to string, msg any) {
	if e := p.ends[to]; e != nil && e.up {
		p.sendOn(e, msg)
	}
}

func (p *process) sendOn(e *end, msg any) {
	w := p.w
	w.sent++
	d, ok := w.travel(p, e.peer)
	if !ok {
		return
	}
	if w.repeat {
		d = max(d, e.last-w.now)
		e.last = w.now + d
	}
	sent := event{kind: deliver, to: e.peer, from: p, msg: msg}
	if _, ok := msg.(liveness.Message); ok {
		sent.sum = p.d.Records().Sum()
	}
	w.after(d, sent)
}

// crash kills a process. Its operating system closes its links and refuses new ones.
func (w *world) crash(p *process) {
	for _, e := range p.list {
		if d, ok := w.travel(p, e.peer); e.up && ok {
			w.after(d, event{kind: linkBroke, to: e.peer, from: p})
		}
	}
	p.dead = true
}

// restart replaces a dead process with a new one, which starts from the given saved or
// empty record, and dials all former peers.
func (w *world) restart(last *process, rec liveness.Rec, skew time.Duration) *process {
	rec.Node = last.id
	p := w.start(liveness.Boot(epoch.Add(w.now+skew), rec, w.rng), skew)
	p.d.Resize(len(last.list) + 1)
	for _, old := range last.list {
		e := p.end(old.id)
		e.wanted = true
		p.d.Watch(e.id)
		w.dial(p, e)
	}
	p.settle()
	return p
}

// giveUp closes the links that carry no data, as the transport does after 15 s.
func (w *world) giveUp() {
	for _, p := range w.procs {
		for _, e := range p.list {
			if e.up && (e.peer.silent || w.cut(p, e.peer) || w.cut(e.peer, p)) {
				p.handle(event{at: w.now, kind: linkSilent, to: p, from: e.peer})
			}
		}
	}
}

// disagreement describes how the running members differ from each other, or from the true
// set of live nodes. It returns "" if they do not.
func (w *world) disagreement() string {
	var first *process
	for _, p := range w.procs {
		switch {
		case !p.running():
		case first == nil:
			first = p
		case p.d.Records().Sum() != first.d.Records().Sum():
			return fmt.Sprintf("%s and %s hold different records", p.id, first.id)
		}
	}
	for r := range first.d.Records().All() {
		if alive := r.Status == liveness.Alive; alive != w.at[r.Node].running() {
			return fmt.Sprintf("all have %s as %s", r.Node, r.Status)
		}
	}
	return ""
}

// stall pauses a process for d, and queues its events. When it resumes, its timers fire
// before it handles the queue.
func (w *world) stall(p *process, d time.Duration) {
	if !p.running() || p.stalled > w.now {
		return
	}
	p.stalled = w.now + d
	w.in(d, func() {
		if !p.running() {
			return
		}
		p.d.Tick(p.clock(), &p.out)
		p.settle()
		later := p.later
		p.later = nil
		for _, e := range later {
			p.handle(e)
		}
	})
}

// handle delivers an event to a process.
func (p *process) handle(e event) {
	w := p.w
	switch {
	case !p.running():
		return
	case p.slow > 0 && e.kind != linkUp:
		p.busy = max(p.busy, w.now+time.Duration(w.rng.Int64N(int64(p.slow))))
		slow := p.slow
		w.in(p.busy-w.now, func() {
			p.slow = 0
			p.handle(e)
			p.slow = slow
		})
		return
	case p.stalled > w.now:
		p.later = append(p.later, e)
		return
	case e.kind == tick:
		if e.at != p.tick {
			return // the tick has been rescheduled
		}
		p.tick = -1
	}
	now := p.clock()
	switch e.kind {
	case tick:
		if !now.Before(p.d.Deadline()) {
			p.d.Tick(now, &p.out)
		}
	case deliver:
		if end := p.ends[e.from.id]; end != nil && end.up && end.peer == e.from {
			p.receive(now, e)
		}
	case startSync:
		if p.syncing = false; e.from.d.Records().Sum() != p.d.Records().Sum() {
			p.send(e.from.id, &table{step: 1})
		}
	default:
		p.linkEvent(now, e)
	}
	p.settle()
}

func (p *process) linkEvent(now time.Time, e event) {
	w, end := p.w, p.end(e.about())
	switch e.kind {
	case linkUp:
		end.peer, end.up, end.dialing, end.pause = e.from, true, false, 0
		p.d.Up(now, end.id, &p.out)
		p.send(end.id, &news{recs: []*liveness.Rec{p.d.Self()}})
	case linkBroke, linkSilent:
		if end.peer != e.from || !end.up {
			return
		}
		end.up = false
		p.d.Broke(now, end.id, e.kind == linkBroke, &p.out)
		p.again(end)
	case dialRefused, dialTimedOut:
		end.dialing = false
		p.d.Unreachable(now, end.id, e.kind == dialRefused, &p.out)
		p.again(end)
	case redial:
		if !end.up && end.wanted {
			w.dial(p, end)
		}
	}
}

// about returns the ID of the peer that a link event concerns.
func (e *event) about() string {
	if id, ok := e.msg.(string); ok {
		return id
	}
	return e.from.id
}

// again schedules a redial with exponential backoff.
func (p *process) again(e *end) {
	if e.wanted {
		e.pause = min(max(2*e.pause, time.Second), 30*time.Second)
		p.w.after(e.pause/2+time.Duration(p.w.rng.Int64N(int64(e.pause))), event{kind: redial, to: p, msg: e.id})
	}
}

// dial tries to connect to the process that listens at the address of e.id.
func (w *world) dial(p *process, e *end) {
	if e.dialing || e.up {
		return
	}
	e.dialing = true
	q := w.at[e.id]
	there, ok := w.travel(p, q)
	back, ok2 := w.travel(&process{w: w, index: q.index}, p)
	switch {
	case !ok || !ok2 || q.silent:
		w.after(3*time.Second, event{kind: dialTimedOut, to: p, msg: e.id})
	case q.dead:
		w.after(there+back, event{kind: dialRefused, to: p, msg: e.id})
	default:
		wait := max(q.stalled-w.now, 0) + there
		w.after(wait, event{kind: linkUp, to: q, from: p})
		w.after(wait+back, event{kind: linkUp, to: p, from: q})
	}
}

func (p *process) receive(now time.Time, e event) {
	switch m := e.msg.(type) {
	case liveness.Message:
		if _, ok := m.(*liveness.Ping); ok {
			p.w.lonely = max(p.w.lonely, p.w.now-p.pinged)
			p.pinged = p.w.now
		}
		p.d.Heard(e.from.id)
		p.d.Receive(now, e.from.id, m, &p.out)
		switch m.(type) {
		case *liveness.Ping, *liveness.Ack:
			if e.sum != p.d.Records().Sum() && !p.syncing {
				p.syncing = true
				p.w.after(20*time.Millisecond+time.Duration(p.w.rng.IntN(4e7)), event{kind: startSync, to: p, from: e.from})
			}
		}
	case *news:
		p.handleGossip(now, e.from, m)
	case *table:
		p.compare(now, e.from, m)
	}
}

// handleGossip applies a gossip message, and forwards the updates that were new.
func (p *process) handleGossip(now time.Time, from *process, m *news) {
	fresh := news{few: m.few}
	for _, r := range m.recs {
		if p.d.Learn(now, r, &p.out) {
			fresh.recs = append(fresh.recs, r)
		}
	}
	for _, a := range m.accusations {
		if p.d.Accused(now, a, &p.out) {
			fresh.accusations = append(fresh.accusations, a)
		}
	}
	if (p.w.sparse || m.few) && len(fresh.recs)+len(fresh.accusations) > 0 {
		p.tell(&fresh, from)
	}
}

// compare handles one step of anti-entropy: request, digests, records, or the records that
// the peer lacks.
func (p *process) compare(now time.Time, from *process, m *table) {
	answer := &table{step: m.step + 1}
	if m.step >= 2 {
		answer.recs = p.d.Records().Clone()
	}
	if m.step >= 3 {
		fresh := news{few: true}
		theirs, mine := m.recs.Sums(), p.d.Records().Clone()
		for b, sum := range mine.Sums() {
			if sum == theirs[b] {
				continue
			}
			for i := range merkle.Fanout {
				for _, r := range m.recs.Bucket(uint8(b*merkle.Fanout + i)) {
					if own, _ := mine.Get(r.Node); own != r && p.d.Learn(now, r, &p.out) {
						fresh.recs = append(fresh.recs, r)
					}
				}
			}
		}
		if len(fresh.recs) > 0 {
			p.tell(&fresh, from)
		}
	}
	if answer.step <= 4 {
		p.send(from.id, answer)
	}
}

// tell sends gossip to all linked peers except but. If m.few is set in a full mesh, it
// picks three at random.
func (p *process) tell(m *news, but *process) {
	if m.few && !p.w.sparse {
		for range 3 {
			if e := p.list[p.w.rng.IntN(len(p.list))]; e.up && e.peer != but {
				p.sendOn(e, m)
			}
		}
		return
	}
	for _, e := range p.list {
		if e.up && e.peer != but {
			p.sendOn(e, m)
		}
	}
}

// note records a status change for the tests. When a node comes back up, it redials all
// wanted links, since a partition may have healed.
func (p *process) note(c liveness.Change) {
	w := p.w
	w.changed(p, c)
	w.trace = w.trace*31 + uint64(w.now) + c.New.Hash()
	switch c.New.Status {
	case liveness.Suspect:
		w.suspected++
	case liveness.Down:
		w.falls = append(w.falls, fall{w.now, p, w.at[c.New.Node], c.Why})
	case liveness.Alive:
		if c.Old != nil && c.Old.Status == liveness.Down {
			for _, e := range p.list {
				if e.wanted {
					w.dial(p, e)
				}
			}
		}
	}
}

// settle executes the detector's output.
func (p *process) settle() {
	w, out := p.w, &p.out
	for _, s := range out.Sends {
		p.send(s.To, s.Msg)
	}
	if len(out.Recs)+len(out.Accusations) > 0 {
		p.tell(&news{recs: slices.Clone(out.Recs), accusations: slices.Clone(out.Accusations)}, nil)
	}
	for _, id := range out.Dials {
		w.dial(p, p.end(id))
	}
	for _, c := range out.Changes {
		p.note(c)
	}
	for _, c := range out.Clashes {
		w.clashed(p, c)
	}
	clear(out.Sends)
	*out = liveness.Output{
		Sends: out.Sends[:0], Recs: out.Recs[:0], Accusations: out.Accusations[:0], Dials: out.Dials[:0],
		Changes: out.Changes[:0], Clashes: out.Clashes[:0],
	}
	due := max(p.d.Deadline().Sub(epoch)-p.skew, w.now)
	if p.tick < 0 || due < p.tick {
		p.tick = due
		w.after(due-w.now, event{kind: tick, to: p})
	}
}
