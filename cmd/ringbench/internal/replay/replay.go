// Package replay sends a trace of keys through a ring while nodes join, leave and
// change weight, and counts the load of every node over time.
//
// [ReadChurn] reads the changes; [Run] replays. The package keeps no state.
package replay

import (
	"context"
	"errors"
	"time"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys"
	"github.com/clusterluck/clusterluck/hashring"
)

// WindowsMax is the largest number of windows of a replay.
const WindowsMax = 10_000

// ErrWindow reports windows that do not fit the trace.
var ErrWindow = errors.New("invalid window")

// Config holds the options of a replay.
type Config struct {
	// Keys is the number of keys per window, and Span is a window's duration. At most
	// one may be set. The default is ten windows with equal numbers of keys.
	Keys int
	Span time.Duration
	// Bound is the load factor for hashring.NewBounded; 0 sends every key to its
	// owner.
	Bound float64
	// InFlight is the number of concurrent requests when Bound is set: a request ends
	// when this many later ones have started.
	InFlight  int
	ChurnName string // name of the churn file in errors
	Events    []Event
	Progress  func(n int64) // nil, or called with the number of keys done
	// Window, if not nil, receives each window in order as soon as it is complete,
	// with the nodes seen so far. Run then discards the window's loads, so this is
	// the only way to read them.
	Window func(i int, w Window, nodes []string) error
}

// A Result is the load of every node over time.
type Result struct {
	Keys     int           `json:"keys"`
	Distinct int           `json:"distinct_keys"`
	Nodes    []string      `json:"nodes"` // in order of first appearance
	Windows  []Window      `json:"-"`     // without their per-node lists
	Events   []Change      `json:"events"`
	Late     []Late        `json:"late_events"` // after the end of the trace; not applied
	Totals   []Total       `json:"totals"`      // in the order of Nodes
	Bound    float64       `json:"bound"`       // 0: not bounded
	InFlight int           `json:"in_flight"`
	Diverted int           `json:"diverted_keys"` // keys sent to a node other than their owner
	Span     time.Duration `json:"window_ns,omitempty"`
}

// A Window is a segment of the trace. Its lists are in the order of Result.Nodes,
// but may omit nodes that join later.
type Window struct {
	Start    int        `json:"start_key"` // keys before the window; with Span, before its first key
	Time     *time.Time `json:"start_time,omitempty"`
	Keys     int        `json:"keys"`
	Load     []int      `json:"load"`
	Fair     []float64  `json:"fair"` // each node's exact share of the keys by weight
	Peak     Peak       `json:"peak"`
	Owners   []int      `json:"load_by_owner,omitempty"` // without the bound
	ByOwner  *Peak      `json:"peak_by_owner,omitempty"`
	Diverted int        `json:"diverted_keys"`
}

// A Peak identifies the node with the highest load relative to its weight.
type Peak struct {
	Node  string  `json:"node"`
	Ratio float64 `json:"over_fair"` // its load divided by its fair load
}

// A Total is the load of a node over the whole trace.
type Total struct {
	Node   string  `json:"node"`
	Weight int     `json:"weight"` // at the end; 0 if the node has left
	Load   int     `json:"load"`
	Fair   float64 `json:"fair"`
}

// A Change is an applied event and the key movement that it caused.
type Change struct {
	At     int    `json:"at_key"` // keys before it
	Op     string `json:"op"`
	ID     string `json:"id"`
	Weight int    `json:"weight,omitempty"`
	// MovedShare is the exact share of all keys that hashring.Diff computes.
	MovedShare float64 `json:"moved_share"`
	Exact      bool    `json:"moved_is_exact"`
	Moved      int     `json:"moved_distinct_keys"`
	// MovedLater is the number of keys in the rest of the trace whose owner changed.
	MovedLater int `json:"moved_keys_after"`
	Later      int `json:"keys_after"`
}

// A Late event was not applied.
type Late struct {
	Line int    `json:"line"`
	Op   string `json:"op"`
	ID   string `json:"id"`
}

// Run replays a set of keys through ring. The events modify ring, which must not be
// used concurrently. Before doing any work, Run returns a [ChurnError] for an event
// that cannot be applied, or an error wrapping [ErrWindow] for invalid windows. It
// returns ctx.Err() as soon as ctx is done.
func Run(ctx context.Context, ring *hashring.Ring, set *keys.Set, c Config) (*Result, error) {
	placed, late, err := place(c.ChurnName, c.Events, set)
	if err != nil {
		return nil, err
	}
	if err := rehearse(c.ChurnName, placed, ring); err != nil {
		return nil, err
	}
	s := &state{ctx: ctx, ring: ring, set: set, config: c, slots: make(map[string]int)}
	s.result = &Result{Keys: set.Len(), Distinct: set.Distinct(), Bound: c.Bound, Span: c.Span, Events: []Change{}, Late: []Late{}}
	for _, e := range late {
		s.result.Late = append(s.result.Late, Late{e.Line, e.Op, e.ID})
	}
	if err := s.prepare(); err != nil {
		return nil, err
	}
	if err := s.replay(placed); err != nil {
		return nil, err
	}
	s.finish()
	return s.result, nil
}
