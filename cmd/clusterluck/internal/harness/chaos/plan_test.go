package chaos

import (
	"reflect"
	"slices"
	"testing"
	"time"
)

// A seed must reproduce its storms. No process may have two faults at once, since a killed
// process cannot be stopped.
func TestStormsAreDeterministic(t *testing.T) {
	nodes := []string{"a", "b", "c", "d"}
	kinds := []Kind{Kill, Stop, Disk, Files, Off, Way, Split, Flip}
	for seed := range uint64(100) {
		p, again, other := newPlanner(seed, nodes, kinds), newPlanner(seed, nodes, kinds), newPlanner(seed+1, nodes, kinds)
		for range 5 {
			s := p.storm(stormMax)
			if !reflect.DeepEqual(s, again.storm(stormMax)) {
				t.Fatalf("seed %d gives another storm", seed)
			}
			if reflect.DeepEqual(s, other.storm(stormMax)) {
				t.Fatalf("seeds %d and %d give the same storm", seed, seed+1)
			}
			until := make(map[string]time.Duration)
			for _, step := range s.Steps {
				if !slices.Contains(oneAtATime, step.Kind) {
					continue
				}
				if step.At < until[step.Node] {
					t.Errorf("seed %d: %v while there is another fault of the process", seed, step)
				}
				until[step.Node] = step.At + step.For
			}
		}
	}
}
