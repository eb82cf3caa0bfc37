// Package lan connects local processes through a network with injectable faults.
//
// With root privileges on Linux, each host has its own network namespace, and a switch in
// this process forwards its packets; see [Open]. Otherwise hosts listen on loopback, and
// dial through a relay that forwards their streams. Neither creates a named system
// resource, so nothing is left behind however this process exits.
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

// A Trouble is a fault that affects the traffic from some hosts to others.
type Trouble struct {
	From, To []string // host names; nil means all hosts

	Cut   bool          // drop all traffic
	Loss  float64       // the fraction of packets dropped; a relay delays the data instead
	Twice float64       // the fraction of packets duplicated; a relay ignores it
	Flip  float64       // the fraction of packets with one payload bit flipped
	Delay time.Duration // the maximum random delay per packet, which also reorders packets
}

// concerns reports whether t affects the traffic from one host to another. Unnamed hosts
// are never affected.
func (t *Trouble) concerns(from, to string) bool {
	return from != "" && to != "" && (t.From == nil || slices.Contains(t.From, from)) && (t.To == nil || slices.Contains(t.To, to))
}

// weather is the set of active faults.
type weather struct {
	mu       sync.RWMutex
	troubles []*Trouble
	changed  chan struct{} // closed when troubles change
}

// add activates a fault, and returns a function that ends it.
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

// A fate is the effect of the active faults on one packet.
type fate struct {
	lost, twice, flip bool
	delay             time.Duration
}

// draw picks the fate of a packet at random, and reports whether its path is cut.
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

// A Net is a network of hosts with injectable faults.
type Net interface {
	// Kind returns a short description of the implementation.
	Kind() string
	// Add adds a host whose disk is the directory dir; see [Host].
	Add(name, dir string) (*Host, error)
	// Disturb activates a fault until end is called.
	Disturb(t Trouble) (end func())
	// Packets reports whether the network forwards packets rather than streams.
	Packets() bool
	// Close shuts the network down. Stop the processes on its hosts first.
	Close()
}

// A Host is a simulated machine on a [Net].
type Host struct {
	Name  string
	Addr  string // the address to listen on
	Relay string // the relay that its processes must dial through; see [Through]
	Disk  bool   // its directory is a small separate file system, which can be filled

	do   chan func()
	dial func(ctx context.Context, addr string) (net.Conn, error)
}

// Do runs f on the host's thread. A process that f starts runs on the host, and is killed
// when this process exits.
func (h *Host) Do(f func()) {
	done := make(chan struct{})
	h.do <- func() { defer close(done); f() }
	<-done
}

// Dial connects to an address, as a process on the host would.
func (h *Host) Dial(ctx context.Context, addr string) (net.Conn, error) { return h.dial(ctx, addr) }

var errNoListener = errors.New("a simulated host can only dial, not listen")

// Listen always returns an error. It exists so that a Host implements [transport.Network],
// for kernels that only dial.
func (h *Host) Listen(string) (net.Listener, error) { return nil, errNoListener }
