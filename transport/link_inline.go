package transport

import (
	"errors"
	"sync/atomic"
	"time"
)

// inlineTick is the period of the watchdog. A function that runs across two ticks loses the
// reader's role. A shorter period would add its wake-ups to the tail latency of calls.
const inlineTick = 2 * time.Millisecond

// errNotReader stops a reader goroutine whose successor is already reading.
var errNotReader = errors.New("reader replaced while it ran a service")

// An inlineWatchdog replaces a reader goroutine that a function of [Delivery.Run] keeps
// busy. That function may be waiting for a reply or for credit that only the reader can
// deliver. Setting a timer for each function would cost much of the gain, so the watchdog
// ticks for as long as functions keep running.
type inlineWatchdog struct {
	link  *link
	timer *time.Timer
	armed atomic.Bool
	seen  atomic.Uint64 // state at the previous tick

	// state is odd while a function runs. The goroutine that makes it even is the reader.
	state atomic.Uint64
}

// deferRun records the function of [Delivery.Run]. Like deferWake, it reports false unless d
// is the reader's own Delivery. It accepts only one function, because the first could wait for
// the service of a second.
func (h *handled) deferRun(d *Delivery, f func()) bool {
	if h == nil || d != &h.d || h.run != nil {
		return false
	}
	h.run = f
	return true
}

// runInline runs the recorded function, if there is one. It reports false if another
// goroutine has become the reader meanwhile; the caller must then not touch the inbox again.
func (in *inbox) runInline() (reader bool) {
	if in.handled == nil || in.handled.run == nil {
		return true
	}
	f, w := in.handled.run, in.watchdog
	in.handled.run, in.called = nil, false
	if w == nil {
		w = &inlineWatchdog{link: in.link}
		w.timer = time.AfterFunc(time.Hour, w.tick) // arm resets it
		in.watchdog = w
	}
	running := w.state.Add(1)
	w.arm()
	f()
	return w.state.CompareAndSwap(running, running+1)
}

// spawnInline passes the recorded function, if there is one, to a new goroutine.
func (in *inbox) spawnInline() {
	if h := in.handled; h != nil && h.run != nil {
		in.link.k.spawnLoose(h.run)
		h.run = nil
	}
}

func (w *inlineWatchdog) arm() {
	if !w.armed.Load() && !w.armed.Swap(true) {
		w.timer.Reset(inlineTick)
	}
}

func (w *inlineWatchdog) tick() {
	state := w.state.Load()
	if w.seen.Swap(state) != state {
		w.timer.Reset(inlineTick)
		return
	}
	if state%2 == 1 && w.state.CompareAndSwap(state, state+1) {
		go w.link.read()
	}
	w.armed.Store(false)
	if w.state.Load()%2 == 1 { // a function began while armed was still set
		w.arm()
	}
}
