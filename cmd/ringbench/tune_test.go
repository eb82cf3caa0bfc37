package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/algo"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/tune"
)

// Memory breaks the tie among candidates that are about as fast as the fastest one.
// Ties do not chain from one candidate to the next.
func TestTuneChoosesTheCheapest(t *testing.T) {
	ring := func(lookup, bytes float64) tuned {
		return tuned{Reached: true, Lookup: lookup, Bytes: bytes}
	}
	missed := ring(1, 1)
	missed.Reached = false
	tests := []struct {
		name, prefer string
		candidates   []tuned
		best         int
	}{
		{"each a little slower and smaller", "time", []tuned{ring(10, 100), ring(10.4, 50), ring(10.8, 25)}, 1},
		{"the other way round", "time", []tuned{ring(10.8, 25), ring(10.4, 50), ring(10, 100)}, 1},
		{"much slower", "time", []tuned{ring(20, 1), ring(10, 100)}, 1},
		{"for memory", "memory", []tuned{ring(10, 100), ring(30, 25), ring(20, 50)}, 1},
		{"what misses the target does not count", "time", []tuned{missed, ring(10, 100)}, 1},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			rep := &tuneReport{Candidates: tt.candidates}
			rep.choose(tt.prefer)
			if rep.Best != &rep.Candidates[tt.best] {
				t.Errorf("the best is %+v, want %+v", rep.Best, rep.Candidates[tt.best])
			}
		})
	}
}

func TestTuneAdvisesOneProbeForReplicas(t *testing.T) {
	ring := func(points, probes int, reached bool) tuned {
		c := tune.Candidate{Setting: algo.Setting{Points: points, Probes: probes}, Reached: reached}
		return tuned{Candidate: c, Bytes: float64(points)}
	}
	for want, candidates := range map[string][]tuned{
		"For replicas, use 900 points and 1 probe.": {ring(900, 1, true), ring(300, 2, true)},
		"No tested setting with 1 probe":            {ring(900, 1, false), ring(300, 2, true)},
		"run tune with --probes 1":                  {ring(300, 2, true)},
		"":                                          {ring(100, 1, true), ring(300, 2, true)},
	} {
		rep := &tuneReport{Candidates: candidates}
		rep.choose("memory")
		text := strings.Join(rep.Words, " ")
		if !strings.Contains(text, want) || strings.Contains(text, "does not suit replicated data") != (want != "") {
			t.Errorf("got %q, want the advice %q", text, want)
		}
	}
}

// A timing from a busy machine must be marked as unreliable.
func TestTuneMarksDisturbedTimes(t *testing.T) {
	var out bytes.Buffer
	e := &env{stdout: &out}
	rep := &tuneReport{Candidates: []tuned{{Lookup: 10, Low: 9, High: 11, Busy: true}, {Lookup: 20, Low: 19, High: 21}}}
	rep.choose("time")
	if err := e.printTune(&tuneCommand{prefer: "time"}, rep); err != nil {
		t.Fatal(err)
	}
	text := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{
		"10.0 ns? 9.00 ns to 11.0 ns", "20.0 ns 19.0 ns to 21.0 ns",
		"1 of the lookup times had too few undisturbed batches and are marked with a question mark: do not rely on them.",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the output lacks %q:\n%s", want, out.String())
		}
	}
}

// Tune suggests a larger --max-points only if that would have an effect.
func TestTuneAdvisesMorePointsOnlyIfUsable(t *testing.T) {
	tests := []struct {
		name  string
		flags tuneCommand
		more  bool
	}{
		{"few nodes", tuneCommand{nodes: "10", points: "4096"}, true},
		{"as many as the flag takes", tuneCommand{nodes: "10", points: "65536"}, false},
		{"cut for many nodes", tuneCommand{nodes: "10000", points: "4096"}, false},
		{"cut for heavy nodes", tuneCommand{nodes: "10", points: "4096", weights: "1000"}, false},
		{"just below the cut", tuneCommand{nodes: "10000", points: "837"}, true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tt.flags.probes = []string{"1"}
			c, _, err := new(env).tuneConfig(&tt.flags)
			if err != nil {
				t.Fatal(err)
			}
			rep := &tuneReport{Peak: 1.1, Chance: 1.05, more: c.Points < mostPoints(c.Nodes)}
			rep.choose("time")
			if words := strings.Join(rep.Words, " "); strings.Contains(words, "a larger --max-points or more --probes") != tt.more || !strings.Contains(words, "more --probes") {
				t.Errorf("with %d points the words are %q", c.Points, words)
			}
		})
	}
}
