//go:build planted

package liveness_test

import "testing"

// Package plant runs this file with an injected bug. Without one, it fails.

// The injected bug must violate a property. Most bugs need one seed of the right
// property, so the first seed of each is tried before the second of any.
func TestPlantedBugIsFound(t *testing.T) {
	for seed, left := uint64(0), true; left; seed++ {
		left = false
		for _, p := range properties {
			if seed >= p.seeds {
				continue
			}
			left = true
			if broken := p.broken(seed); broken != "" {
				t.Logf("%s: seed %d: %s", p.name, seed, broken)
				return
			}
		}
	}
	t.Error("no property is violated")
}
