//go:build planted

package exhaust_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/membership/internal/exhaust"
	"github.com/clusterluck/clusterluck/membership/internal/plant"
)

// The checker must find every rule that is known not to hold, or its silence about the
// others says nothing.
func TestPlantedBugsAreFound(t *testing.T) {
	defer plant.Set(plant.None)
	for _, bug := range []plant.Bug{
		plant.AcceptRemoved, plant.RefuseInSilence, plant.OverclaimContext, plant.NewestEntryWins, plant.NewestRingWins,
		plant.ForgetRemovals, plant.CollectRemovals, plant.SealAuthors, plant.ReuseAuthors, plant.ResetOnRefusal,
		plant.AuthorThenPull, plant.KeepRingOnReset, plant.ForgetOwnExit, plant.RefuseWhenFull,
		plant.StayApart, plant.ForgetOnRestart, plant.ForgetOnRejoin, plant.ComeWhenListed,
		plant.RefuseFarewells,
	} {
		t.Run(string(bug), func(t *testing.T) {
			plant.Set(bug)
			for transitions := 1000; transitions <= 1_000_000; transitions *= 10 {
				for _, sc := range exhaust.Scopes() {
					if r := exhaust.Search(sc, transitions, nil); r.Trace != "" {
						t.Logf("%s, after %d transitions:\n%s", sc.Name, r.Transitions, r.Trace)
						t.Attr("found-by-the-search", "1")
						return
					}
				}
			}
			t.Error("the checker does not find it")
		})
	}
}
