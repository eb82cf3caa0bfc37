package world

import (
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
)

// Epoch is when every world begins.
var Epoch = time.Date(2030, time.January, 1, 0, 0, 0, 0, time.UTC)

// A Process is what runs on a host: a member, or something simpler in a test. Its
// times are those of the host's clock.
type Process interface {
	LinkUp(now time.Time, node string, out *core.Output)
	LinkDown(now time.Time, node string, hard bool, out *core.Output)
	DialFailed(now time.Time, node string, refused bool, out *core.Output)
	Receive(now time.Time, from string, m core.Message, out *core.Output)
	Saved(now time.Time, seq uint64, err error, out *core.Output)
	Tick(now time.Time, out *core.Output)
	Deadline() time.Time
}

// A Range has a least and a most, between which chance decides.
type Range struct{ Min, Max time.Duration }

// A Config says how a world behaves when nothing is wrong with it. Zero fields
// have the defaults that stand beside them.
type Config struct {
	Latency     Range         // of a message; 100 us to 1 ms
	Write       Range         // of a file, until it is on disk; 1 to 10 ms
	Redial      Range         // pause between attempts to reach a node: the first, and the longest; 1 to 30 s
	DialTimeout time.Duration // 5 s
	Silence     time.Duration // after which a link is given up; 15 s
	Idle        time.Duration // after which a link to a node that is not kept is closed; 30 s

	// Boot starts a process on a host, from what it finds on its disk.
	Boot func(h *Host, now time.Time, s core.State, rng *rand.Rand, out *core.Output) Process

	// After is told what a process was told and what it wants done about it, before
	// that is done. It may be nil.
	After func(h *Host, c *Cause, out *core.Output)

	// Screen reports whether a message may pass between two hosts. If it is nil, all may.
	Screen func(from, to *Host, m core.Message) bool

	// Cost returns the processor time of one call of a process. If it is set, all hosts share
	// one processor, and events wait for it in order of arrival.
	Cost func(c *Cause) time.Duration

	// Alarm is called when a time comes that [World.Wake] asked for.
	Alarm func(arg uint64)

	Log io.Writer // gets a line for each thing that happens; nil: none
}

func (c Config) withDefaults() Config {
	fill := func(r *Range, lo, hi time.Duration) {
		if *r == (Range{}) {
			*r = Range{lo, hi}
		}
	}
	fill(&c.Latency, 100*time.Microsecond, time.Millisecond)
	fill(&c.Write, time.Millisecond, 10*time.Millisecond)
	fill(&c.Redial, time.Second, 30*time.Second)
	if c.DialTimeout == 0 {
		c.DialTimeout = 5 * time.Second
	}
	if c.Silence == 0 {
		c.Silence = 15 * time.Second
	}
	if c.Idle == 0 {
		c.Idle = 30 * time.Second
	}
	return c
}

// A Cause is what a process was told.
type Cause struct {
	What What
	Node string       // the other node, if there is one
	Msg  core.Message // of Receive
	Hard bool         // of LinkDown: a break; of DialFailed: refused
	Err  error        // of Saved
}

// What names the method of a [Process] that was called.
type What uint8

// What a process can be told. Command stands for what [World.Do] does.
const (
	Boot What = iota
	Command
	Receive
	Tick
	LinkUp
	LinkDown
	DialFailed
	Saved
)

var whats = [...]string{"boot", "command", "receive", "tick", "link up", "link down", "dial failed", "saved"}

// String names what a process was told.
func (w What) String() string { return whats[w] }

// A World is a number of hosts and the network between them. One goroutine uses
// it.
type World struct {
	Config
	Counts Counts

	now    int64 // virtual nanoseconds since Epoch
	rng    *rand.Rand
	queue  queue
	hosts  []*Host
	guests int              // the last of them, which Hosts omits
	names  map[string]int32 // of nodes: what a process calls another
	ids    []string         // by name
	addrs  map[string]*Host // who is reached there
	paths  []path           // from host to host; nil while all of them are good
	old    []old            // messages to send again
	cpu    processor
	hash   uint64
	out    core.Output
	cause  Cause
	busy   bool // a process is being called
}

// New returns a world without hosts.
func New(seed uint64, c Config) *World {
	return &World{
		Config: c.withDefaults(), rng: rand.New(rand.NewPCG(seed, 0x776f726c64)),
		names: make(map[string]int32), addrs: make(map[string]*Host), hash: seed,
	}
}

// Now returns the virtual time since [Epoch].
func (w *World) Now() time.Duration { return time.Duration(w.now) }

// Hash sums up all that happened so far and when. Two runs of equal hashes were
// the same run.
func (w *World) Hash() uint64 { return w.hash }

// Hosts returns the hosts in the order in which they were added, without the guests.
func (w *World) Hosts() []*Host { return w.hosts[:len(w.hosts)-w.guests] }

// Wake has Alarm called at a time.
func (w *World) Wake(at time.Duration, arg uint64) {
	w.queue.push(event{at: max(int64(at), w.now), kind: alarm, arg: arg})
}

// Run lets time pass until the given one, or until stop returns true after an
// event. A nil stop never does.
func (w *World) Run(until time.Duration, stop func() bool) {
	for len(w.queue.heap) > 0 && w.queue.heap[0].at <= int64(until) {
		e := w.queue.pop()
		w.now = e.at
		if w.Cost != nil && e.target() != nil {
			w.enqueue(e)
		} else {
			w.handle(&e)
		}
		if stop != nil && stop() {
			return
		}
	}
	w.now = max(w.now, int64(until))
}

// handle lets one event happen.
func (w *World) handle(e *event) {
	if h := e.target(); h != nil && h.stalled > 0 && e.kind != resume && e.kind != dialArrives {
		h.backlog = append(h.backlog, *e)
		return
	}
	w.Counts[Events]++
	switch e.kind {
	case alarm:
		w.Alarm(e.arg)
	case tick:
		w.tick(e.host, e.at)
	case resume:
		w.resume(e.host, e.arg)
	case message:
		w.deliver(e)
	case linkUp:
		w.agree(e.link)
	case linkDown:
		w.fall(e.link, e.end, e.hard)
	case silence:
		w.giveUp(e.link, e.end, e.arg)
	case idle:
		w.rest(e.link)
	case dialStart:
		w.dial(e.host, e.arg)
	case dialArrives:
		w.answer(e.host, e.arg)
	case dialEnds:
		w.dialEnded(e.host, e.arg, e.hard)
	case written:
		w.written(e.host, e.arg)
	case serve:
		w.serve()
	}
}

// target returns whose process an event is for, nil if it is for none.
func (e *event) target() *Host {
	if e.link != nil {
		return e.link.ends[e.end].host
	}
	return e.host
}

// call tells a process something, by f, and does what it wants done.
func (w *World) call(h *Host, c Cause, f func(now time.Time, out *core.Output)) {
	if w.busy {
		panic("world: reentrant delivery to a process")
	}
	w.busy = true
	out := &w.out // field by field: this is half of what a quiet world does
	out.Sends, out.Links, out.Events, out.Done, out.Lease = out.Sends[:0], out.Links[:0], out.Events[:0], out.Done[:0], false
	if out.Save != nil {
		out.Save = nil
	}
	w.cause = c
	now := h.Clock()
	f(now, &w.out)
	w.finish(h, now)
}

// finish does what the process of a host wants done after it was called.
func (w *World) finish(h *Host, now time.Time) {
	out := &w.out
	w.mix(uint64(h.Index)<<8|uint64(w.cause.What), uint64(len(out.Sends)), uint64(len(out.Events)))
	if w.After != nil {
		w.After(h, &w.cause, out)
	}
	if w.Cost != nil {
		w.charge(w.Cost(&w.cause))
	}
	for i := range out.Sends {
		w.send(h, &out.Sends[i])
	}
	for _, op := range out.Links {
		w.steer(h, op)
	}
	if out.Save != nil {
		w.write(h, out.Save)
	}
	w.busy = false
	w.schedule(h, now)
}

// mix adds numbers to the hash of the run.
func (w *World) mix(numbers ...uint64) {
	h := w.hash ^ uint64(w.now)
	for _, n := range numbers {
		h = (h ^ n) * 0x9e3779b97f4a7c15
		h ^= h >> 32
	}
	w.hash = h
}

// between draws a duration, in nanoseconds.
func (w *World) between(r Range) int64 {
	if r.Max <= r.Min {
		return int64(r.Min)
	}
	return int64(r.Min) + w.rng.Int64N(int64(r.Max-r.Min))
}

// Logf writes a line to the log, with the time before it.
func (w *World) Logf(format string, args ...any) {
	if w.Log != nil {
		fmt.Fprintf(w.Log, "%11.6f  %s\n", w.Now().Seconds(), fmt.Sprintf(format, args...))
	}
}
