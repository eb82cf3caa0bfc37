//go:build planted

package liveness_test

import (
	"fmt"
	"testing"

	"github.com/clusterluck/clusterluck/membership/internal/plant"
)

// Each bug must break a promise that holds without it.
func TestPlantedBugsAreFound(t *testing.T) {
	defer plant.Set(plant.None)
	for _, bug := range []plant.Bug{
		plant.NeverObject, plant.ConvictAlone, plant.CountTwice, plant.SuspectForever, plant.IgnoreStalls, plant.ReviveLeft,
		plant.BelieveDown, plant.AskNobody, plant.AcceptAnybody, plant.StayBelow, plant.SpeakAtOnce, plant.CountRoundAlone,
	} {
		plant.Set(bug)
		if broken := firstBroken(); broken != "" {
			t.Logf("%q: %s", bug, broken)
			t.Attr("found-by-the-promises-of-the-detector", "1")
		} else {
			t.Errorf("%q breaks no promise", bug)
		}
	}
}

// firstBroken tries the first seed of every promise before the second of any: most
// bugs need one seed of the right promise.
func firstBroken() string {
	for seed, left := uint64(0), true; left; seed++ {
		left = false
		for _, p := range promises {
			if seed >= p.seeds {
				continue
			}
			left = true
			if broken := p.broken(seed); broken != "" {
				return fmt.Sprintf("%s: seed %d: %s", p.name, seed, broken)
			}
		}
	}
	return ""
}
