// Package lan is a network for processes of this machine that fails as it is told to.
//
// As root on Linux each host has a network namespace of its own, and a switch in this
// process carries its packets: see [Open]. Elsewhere hosts are on loopback and dial
// through a relay, which carries their streams. Nothing of either has a name in the
// system, so that nothing is left of it when this process ends, whatever ends it.
package lan

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"
)

// A Trouble is what goes wrong on the ways from some hosts to others.
type Trouble struct {
	From, To []string // hosts; nil: all

	Cut   bool          // nothing arrives
	Loss  float64       // this share of the packets is lost; of a stream, is late
	Twice float64       // arrives twice; not in a stream
	Flip  float64       // arrives with one bit of its content changed
	Delay time.Duration // packets take up to that, each another time, so that they overtake each other
}

// concerns reports whether the way between two hosts is among those of t. What has no
// name is in no trouble.
func (t *Trouble) concerns(from, to string) bool {
	return from != "" && to != "" && (t.From == nil || slices.Contains(t.From, from)) && (t.To == nil || slices.Contains(t.To, to))
}

// weather is the troubles that there are.
type weather struct {
	mu       sync.RWMutex
	troubles []*Trouble
	changed  chan struct{} // closed when troubles change
}

// add begins a trouble. The function that it returns ends it.
func (w *weather) add(t Trouble) (end func()) {
	w.set(func() { w.troubles = append(w.troubles, &t) })
	return func() {
		w.set(func() { w.troubles = slices.DeleteFunc(w.troubles, func(x *Trouble) bool { return x == &t }) })
	}
}

func (w *weather) set(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
	if w.changed != nil {
		close(w.changed)
	}
	w.changed = make(chan struct{})
}

// A fate is what becomes of one packet.
type fate struct {
	lost, twice, flip bool
	delay             time.Duration
}

// draw draws the fate of a packet.
func (w *weather) draw(from, to string) (f fate, cut bool) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	for _, t := range w.troubles {
		if !t.concerns(from, to) {
			continue
		}
		cut = cut || t.Cut
		f.lost = f.lost || rand.Float64() < t.Loss
		f.twice = f.twice || rand.Float64() < t.Twice
		f.flip = f.flip || rand.Float64() < t.Flip
		if t.Delay > 0 {
			f.delay += rand.N(t.Delay)
		}
	}
	return f, cut
}

// A Net is the network.
type Net interface {
	// Kind says in a few words what carries the traffic.
	Kind() string
	// Add adds a host. The folder is the host's disk: see [Host].
	Add(name, dir string) (*Host, error)
	// Disturb begins a trouble, until end is called.
	Disturb(t Trouble) (end func())
	// Packets reports whether packets are carried, not streams.
	Packets() bool
	// Close ends the network. Processes on its hosts should have ended.
	Close()
}

// A Host is where a process runs.
type Host struct {
	Name  string
	Addr  string // to listen on
	Relay string // address of the relay that a process there must dial through; see [Through]
	Disk  bool   // its folder is a small disk of its own, that can be filled

	do   chan func()
	dial func(ctx context.Context, addr string) (net.Conn, error)
}

// Do runs a function on the host: a process that it starts runs there, and is killed
// when this process ends.
func (h *Host) Do(f func()) {
	done := make(chan struct{})
	h.do <- func() { defer close(done); f() }
	<-done
}

// Dial connects to an address, as a process on the host would.
func (h *Host) Dial(ctx context.Context, addr string) (net.Conn, error) { return h.dial(ctx, addr) }

var errNoListener = errors.New("a simulated host can only dial, not listen")

// Listen returns an error: it makes the host a network that a kernel can dial with.
func (h *Host) Listen(string) (net.Listener, error) { return nil, errNoListener }
