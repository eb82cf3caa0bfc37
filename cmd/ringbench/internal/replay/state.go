package replay

import (
	"context"
	"time"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys"
	"github.com/clusterluck/clusterluck/hashring"
)

// A state holds a replay in progress.
type state struct {
	ctx     context.Context
	ring    *hashring.Ring
	set     *keys.Set
	config  Config
	result  *Result
	slots   map[string]int // the index of a node in result.Nodes
	window  func(i int) int
	start   func(w int) time.Time // start time of a window; nil unless windows are by time
	owners  []int32               // current owner of each distinct key
	left    []uint32              // remaining occurrences of each distinct key
	pending []int                 // keys of each window since the last event
	ends    []int                 // see windowEnds
	closed  int                   // number of complete windows
	width   int                   // length of Load in the last of them
	weights []int                 // by slot, up to the last node on the ring
	weight  int                   // total weight of the ring

	bounded *hashring.Bounded
	flight  []hashring.Lease // a ring buffer of the requests in flight
}

func (s *state) prepare() error {
	n, of, err := s.windows()
	if err != nil {
		return err
	}
	s.window = of
	s.result.Windows = make([]Window, n)
	s.pending, s.ends = make([]int, n), windowEnds(s.set.Len(), n, of)
	s.left = make([]uint32, s.set.Distinct())
	for i := range s.left {
		s.left[i] = uint32(s.set.Count(i))
	}
	if s.config.Bound > 0 {
		if s.bounded, err = hashring.NewBounded(s.ring, s.config.Bound); err != nil {
			return err
		}
		s.flight = make([]hashring.Lease, max(min(s.config.InFlight, s.set.Len()), 1))
		s.result.InFlight = max(s.config.InFlight, 1)
	}
	for node := range s.ring.Nodes() {
		s.slot(node.ID)
	}
	s.weigh()
	s.owners = make([]int32, s.set.Distinct())
	return s.place(func(int, int32) {})
}

// windowEnds returns for each of n windows the number of keys after which it and all
// earlier windows are complete. A trace may be out of order.
func windowEnds(keys, n int, of func(i int) int) []int {
	ends := make([]int, n)
	for i := range keys {
		ends[of(i)] = i + 1
	}
	for w := 1; w < n; w++ {
		ends[w] = max(ends[w], ends[w-1])
	}
	return ends
}

// slot returns the index of a node, which it appends if it is new.
func (s *state) slot(id string) int {
	slot, known := s.slots[id]
	if !known {
		slot = len(s.result.Nodes)
		s.slots[id] = slot
		s.result.Nodes = append(s.result.Nodes, id)
		s.result.Totals = append(s.result.Totals, Total{Node: id})
	}
	return slot
}

// place finds the owner of every distinct key, and calls moved for each key whose
// owner changed.
func (s *state) place(moved func(i int, owner int32)) error {
	for i := range s.owners {
		if i&0xfff == 0 && s.ctx.Err() != nil {
			return s.ctx.Err()
		}
		id, _ := s.ring.Owner(s.set.Key(i)) // never empty: the last node cannot be removed
		if owner := int32(s.slot(id)); owner != s.owners[i] {
			moved(i, owner)
			s.owners[i] = owner
		}
	}
	return nil
}

func (s *state) replay(events []Event) error {
	done := 0
	for i := range s.set.Len() {
		for len(events) > 0 && events[0].at.keys <= int64(i) {
			if err := s.change(events[0], i); err != nil {
				return err
			}
			events = events[1:]
		}
		if i&0xfff == 0 {
			if s.ctx.Err() != nil {
				return s.ctx.Err()
			}
			if s.config.Progress != nil {
				s.config.Progress(int64(i - done))
				done = i
			}
		}
		s.request(i)
		for s.closed < len(s.ends) && s.ends[s.closed] <= i+1 {
			if err := s.closeWindow(); err != nil {
				return err
			}
		}
	}
	for _, e := range events { // events after the last key
		if err := s.change(e, s.set.Len()); err != nil {
			return err
		}
	}
	return nil
}

// request counts one key.
func (s *state) request(i int) {
	number := s.window(i)
	w := &s.result.Windows[number]
	if w.Keys == 0 {
		w.Start, w.Load = i, make([]int, 0, len(s.result.Nodes))
		if s.bounded != nil {
			w.Owners = make([]int, 0, len(s.result.Nodes))
		}
	}
	w.Keys++
	s.pending[number]++
	key := s.set.Index(i)
	s.left[key]--
	owner := int(s.owners[key])
	if s.bounded == nil {
		w.Load = count(w.Load, owner)
		return
	}
	w.Owners = count(w.Owners, owner)
	place := &s.flight[i%len(s.flight)]
	place.Release() // the oldest request ends; the zero lease does nothing
	lease, _ := s.bounded.Acquire(s.set.Key(key))
	*place = lease
	got := s.slots[lease.Node]
	w.Load = count(w.Load, got)
	if got != owner {
		w.Diverted++
		s.result.Diverted++
	}
}

func count(loads []int, slot int) []int {
	if missing := slot + 1 - len(loads); missing > 0 {
		loads = append(loads, make([]int, missing)...)
	}
	loads[slot]++
	return loads
}

// change applies an event before the i-th key and counts what it moves.
func (s *state) change(e Event, i int) error {
	for number := s.closed; number < len(s.pending); number++ {
		s.settle(number)
	}
	before := s.ring.Snapshot()
	if err := e.apply(s.ring); err != nil {
		return &ChurnError{File: s.config.ChurnName, Line: e.Line, Err: err}
	}
	delta, err := hashring.Diff(before, s.ring.Snapshot())
	if err != nil {
		return err
	}
	c := Change{At: i, Op: e.Op, ID: e.ID, MovedShare: delta.Moved, Exact: delta.Exact, Later: s.set.Len() - i}
	if e.Op != "remove" {
		c.Weight = e.Weight
		s.slot(e.ID)
	}
	s.weigh()
	if err := s.place(func(key int, _ int32) {
		c.Moved++
		c.MovedLater += int(s.left[key])
	}); err != nil {
		return err
	}
	s.result.Events = append(s.result.Events, c)
	return nil
}

// weigh records the current weights.
func (s *state) weigh() {
	last := 0
	s.weights, s.weight = make([]int, len(s.result.Nodes)), 0
	for id, weight := range s.ring.Weights() {
		slot := s.slots[id]
		s.weights[slot], s.weight, last = weight, s.weight+weight, max(last, slot)
	}
	s.weights = s.weights[:last+1]
}

// settle credits every node with its fair part of a window's keys since the last event.
func (s *state) settle(number int) {
	n := s.pending[number]
	if n == 0 {
		return
	}
	s.pending[number] = 0
	w := &s.result.Windows[number]
	if missing := len(s.weights) - len(w.Fair); missing > 0 {
		w.Fair = append(w.Fair, make([]float64, missing)...)
	}
	for slot, weight := range s.weights {
		w.Fair[slot] += float64(n) * float64(weight) / float64(s.weight)
	}
}

// closeWindow finds the peaks of the first open window, adds it to the totals, passes it
// on and drops its lists.
func (s *state) closeWindow() (err error) {
	r, i := s.result, s.closed
	s.settle(i)
	w := &r.Windows[i]
	if s.start != nil {
		at := s.start(i)
		w.Time = &at
	}
	if w.Keys == 0 { // never the first window; use the previous window's nodes
		last := &r.Windows[i-1]
		w.Start = last.Start + last.Keys
		w.Load, w.Fair = make([]int, s.width), make([]float64, s.width)
	}
	w.Load = append(w.Load, make([]int, len(w.Fair)-min(len(w.Load), len(w.Fair)))...)
	w.Peak = s.peak(w.Load, w.Fair)
	if s.bounded != nil {
		p := s.peak(w.Owners, w.Fair)
		w.ByOwner = &p
	}
	for slot, load := range w.Load {
		r.Totals[slot].Load += load
	}
	for slot, fair := range w.Fair {
		r.Totals[slot].Fair += fair
	}
	if s.config.Window != nil {
		err = s.config.Window(i, *w, r.Nodes)
	}
	s.closed, s.width = i+1, len(w.Load)
	w.Load, w.Fair, w.Owners = nil, nil, nil
	return err
}

// finish records the final weights.
func (s *state) finish() {
	for slot, weight := range s.weights {
		s.result.Totals[slot].Weight = weight
	}
}

func (s *state) peak(loads []int, fair []float64) Peak {
	var p Peak
	for slot, load := range loads {
		if load > 0 && slot < len(fair) && fair[slot] > 0 && float64(load)/fair[slot] > p.Ratio {
			p = Peak{s.result.Nodes[slot], float64(load) / fair[slot]}
		}
	}
	return p
}
