package world

import (
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/message"
)

// Epoch is the start time of every world.
var Epoch = time.Date(2030, time.January, 1, 0, 0, 0, 0, time.UTC)

// clockEpoch is Epoch with a monotonic reading, as the times of a real node have. It makes
// subtracting and comparing them several times faster, and changes no result.
var clockEpoch = withMonotonic(Epoch)

func withMonotonic(t time.Time) time.Time {
	now := time.Now()
	return now.Add(t.Sub(now))
}

// A Process runs on a host: a member, or a stub in a test. The times that it is given are
// those of the host's clock.
type Process interface {
	LinkUp(now time.Time, node string, out *effect.Output)
	LinkDown(now time.Time, node string, hard bool, out *effect.Output)
	DialFailed(now time.Time, node string, refused bool, out *effect.Output)
	Receive(now time.Time, from string, m message.Message, out *effect.Output)
	Saved(now time.Time, seq uint64, err error, out *effect.Output)
	Tick(now time.Time, out *effect.Output)
	Deadline() time.Time
}

// A Range is an interval from which a duration is drawn at random.
type Range struct{ Min, Max time.Duration }

// A Config sets the behavior of a world without faults. A zero duration or range selects the
// default, which is the last value in the field's comment.
type Config struct {
	Latency     Range         // of a message; 100 us to 1 ms
	Write       Range         // of a file, until it is on disk; 1 to 10 ms
	Redial      Range         // the first and the longest redial backoff; 1 to 30 s
	DialTimeout time.Duration // 5 s
	Silence     time.Duration // after which a silent link times out; 15 s
	Idle        time.Duration // after which a link to a node that is not kept is closed; 30 s

	// Boot starts a process on a host, from the state on its disk.
	Boot func(h *Host, now time.Time, s effect.State, rng *rand.Rand, out *effect.Output) Process `json:"-"`

	// After is called with each input of a process and the resulting output, before that is
	// executed. It may be nil.
	After func(h *Host, c *Cause, out *effect.Output) `json:"-"`

	// Screen reports whether a message may pass between two hosts. If it is nil, all may.
	Screen func(from, to *Host, m message.Message) bool `json:"-"`

	// Cost returns the processor time of one call of a process. If it is set, all hosts share
	// one processor, and events wait for it in order of arrival.
	Cost func(c *Cause) time.Duration `json:"-"`

	// Alarm is called at each time that [World.Wake] requested.
	Alarm func(arg uint64) `json:"-"`

	// HashOutputs makes [World.Hash] cover the whole content of every output, and every deadline.
	// It slows a run down.
	HashOutputs bool `json:"-"`

	Log io.Writer `json:"-"` // receives a line for each event; may be nil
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

// A Cause is an input of a process.
type Cause struct {
	What What
	Node string          // the other node, if there is one
	Msg  message.Message // of Receive
	Hard bool            // of LinkDown: it ended hard; of DialFailed: it was refused
	Err  error           // of Saved
}

// What names the method of a [Process] that was called.
type What uint8

// The kinds of input. Command stands for a call of [World.Do].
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

// String returns the name of the input.
func (w What) String() string { return whats[w] }

// A World is a set of hosts and the network between them. It is not safe for concurrent use.
type World struct {
	Config
	Counts Counts

	now    int64 // virtual nanoseconds since Epoch
	rng    *rand.Rand
	queue  queue
	hosts  []*Host
	guests int              // the number of trailing hosts that Hosts omits
	names  map[string]int32 // interned node IDs
	ids    []string         // by name
	addrs  map[string]*Host // by address
	paths  []path           // from host to host; nil until the first fault
	old    []old            // messages kept for replay
	cpu    processor
	hash   uint64
	out    effect.Output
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

// Hash returns a hash of all events so far, with their times. With Config.HashOutputs, equal
// hashes mean equal runs.
func (w *World) Hash() uint64 { return w.hash }

// Hosts returns the hosts in the order in which they were added, without the guests.
func (w *World) Hosts() []*Host { return w.hosts[:len(w.hosts)-w.guests] }

// Wake schedules a call of Config.Alarm.
func (w *World) Wake(at time.Duration, arg uint64) {
	w.queue.push(event{at: max(int64(at), w.now), kind: alarm, arg: arg})
}

// Run processes events until the given time, or until stop returns true after one. stop may be
// nil.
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

// handle processes one event, or defers it if its host is stalled.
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
	case arrival:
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

// target returns the host whose process receives an event, or nil.
func (e *event) target() *Host {
	if e.link != nil {
		return e.link.ends[e.end].host
	}
	return e.host
}

// call passes an input to a process through f, and executes its output.
func (w *World) call(h *Host, c Cause, f func(now time.Time, out *effect.Output)) {
	if w.busy {
		panic("world: reentrant delivery to a process")
	}
	w.busy = true
	out := &w.out // reset field by field, because this is half the work of an idle world
	out.Sends, out.Links, out.Events, out.Done, out.Lease = out.Sends[:0], out.Links[:0], out.Events[:0], out.Done[:0], false
	if out.Save != nil {
		out.Save = nil
	}
	w.cause = c
	now := h.Clock()
	f(now, &w.out)
	w.finish(h, now)
}

// finish executes the output of a host's process, and schedules its next tick.
func (w *World) finish(h *Host, now time.Time) {
	out := &w.out
	w.mix(uint64(h.Index)<<8|uint64(w.cause.What), uint64(len(out.Sends)), uint64(len(out.Events)))
	if w.HashOutputs {
		w.mixValue(reflect.ValueOf(out))
		w.mix(uint64(h.process.Deadline().UnixNano()))
	}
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
