package genserver

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

func TestDueSteps(t *testing.T) {
	now := time.Now()
	states := map[string]child{
		"new": {phase: waiting}, "booting": {phase: starting}, "failed": {phase: waiting, failures: 1, notBefore: never},
		"waiting": {phase: waiting, begun: true}, "delayed": {phase: waiting, begun: true, notBefore: never},
		"starting": {phase: starting, begun: true}, "running": {phase: running, begun: true},
		"doomed": {phase: doomed, begun: true}, "halting": {phase: halting, begun: true},
		"retired": {phase: retired, begun: true},
	}
	tests := []struct {
		children             string
		independent, ordered []int
	}{
		{"running retired", nil, nil},
		{"new new", []int{0}, []int{0}},
		{"booting new", nil, nil},
		{"doomed booting new", []int{0}, nil},
		{"delayed new", []int{1}, nil},
		{"failed new", []int{1}, nil},
		{"doomed doomed waiting", []int{0, 1, 2}, []int{1}},
		{"doomed halting", []int{0}, nil},
		{"retired waiting waiting", []int{1, 2}, []int{1}},
		{"starting waiting", []int{1}, nil},
		{"waiting delayed", []int{0}, []int{0}},
	}
	for _, tt := range tests {
		names := strings.Fields(tt.children)
		for s, want := range map[Strategy][]int{OneForOne: tt.independent, OneForAll: tt.ordered, RestForOne: tt.ordered} {
			a := newAgenda(s, newChildren(len(names)))
			for i, c := range a.children {
				state := states[names[i]]
				c.begun, c.failures, c.notBefore = state.begun, state.failures, state.notBefore
				a.move(c, state.phase)
			}
			if got := indexes(a.due(now, a.children)); !slices.Equal(got, want) {
				t.Errorf("strategy %d with %s: children %v are due, want %v", s, tt.children, got, want)
			}
		}
	}
}

func newChildren(n int) (children []*child) {
	for i := range n {
		children = append(children, &child{index: i})
	}
	return children
}

func indexes(children []*child) (list []int) {
	for _, c := range children {
		list = append(list, c.index)
	}
	return list
}

// The counts and cursors of an agenda must not depend on its history: after each random change, it
// must choose the same steps as a new agenda that is told of all children.
func TestAgendaMissesNoStep(t *testing.T) {
	now := time.Now()
	for seed := range uint64(300) {
		dice := rand.New(rand.NewPCG(seed, 0))
		a := newAgenda(Strategy(seed%3), newChildren(6))
		changed := a.children
		for range 100 {
			fresh := newAgenda(a.strategy, newChildren(len(a.children)))
			for i, c := range fresh.children {
				c.begun, c.notBefore = a.children[i].begun, a.children[i].notBefore
				fresh.move(c, a.children[i].phase)
			}
			due := a.due(now, changed)
			if got, want := indexes(due), indexes(fresh.due(now, fresh.children)); !slices.Equal(got, want) {
				t.Fatalf("seed %d: children %v are due, want %v", seed, got, want)
			}
			for _, c := range due {
				a.move(c, map[phase]phase{doomed: halting, waiting: starting}[c.phase])
			}

			c := a.children[dice.IntN(len(a.children))]
			changed = []*child{c}
			switch c.phase {
			case starting:
				c.begun = true
				a.move(c, running)
			case running:
				c.notBefore = []time.Time{now, never}[dice.IntN(2)]
				a.move(c, doomed)
			case halting:
				a.move(c, []phase{waiting, waiting, waiting, retired}[dice.IntN(4)])
			case waiting:
				c.notBefore = now
			}
		}
	}
}

func TestRestartDelay(t *testing.T) {
	tests := []struct {
		backoff  transport.Backoff
		failures int
		want     time.Duration // before jitter
	}{
		{transport.Backoff{}, 9, 0},
		{transport.Backoff{Min: time.Second}, 1, time.Second},
		{transport.Backoff{Min: time.Second}, 3, 4 * time.Second},
		{transport.Backoff{Min: time.Second}, 1000, 5 * time.Second},
		{transport.Backoff{Min: time.Minute}, 2, time.Minute},
		{transport.Backoff{Max: time.Minute}, 1, 100 * time.Millisecond},
		{transport.Backoff{Max: time.Millisecond}, 1, time.Millisecond},
		{transport.Backoff{Max: math.MaxInt64}, 1000, math.MaxInt64},
	}
	for _, tt := range tests {
		got := Group{Backoff: tt.backoff}.withDefaults().delay(tt.failures)
		if got < tt.want/2 || got > tt.want {
			t.Errorf("%+v after %d failures: got %v, want %v to %v", tt.backoff, tt.failures, got, tt.want/2, tt.want)
		}
	}
}
