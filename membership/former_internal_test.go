package membership

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

func TestExitedBetween(t *testing.T) {
	rng, now := rand.New(rand.NewPCG(1, 1)), time.Unix(1e9, 0)
	write := func(e *placement.Entry, id string, reason placement.Reason) *placement.Entry {
		author := placement.NewAuthor(rng)
		now = now.Add(time.Second)
		return author.Write(now, e, id, placement.Op{Reason: reason, By: "operator"})
	}
	viewOf := func(policy placement.Policy, entries ...*placement.Entry) *view {
		v := &view{settings: placement.Settings{Policy: policy}}
		for _, e := range entries {
			v.entries.Set(e)
		}
		return v
	}

	a, b := write(nil, "a", placement.Inserted), write(nil, "b", placement.Inserted)
	removed := write(b, "b", placement.Removed)
	contested := placement.Merge(removed, write(b, "b", placement.Updated)) // the update is later
	const latest = placement.Latest

	tests := []struct {
		name          string
		before, after *view
		want          []string
	}{
		{"a join", viewOf(latest, a), viewOf(latest, a, b), nil},
		{"an update", viewOf(latest, a, b), viewOf(latest, a, contested), nil},
		{"a removal", viewOf(latest, a, b), viewOf(latest, a, removed), []string{"b"}},
		{"a deleted entry", viewOf(latest, a, b), viewOf(latest, a), []string{"b"}},
		{"a deleted tombstone", viewOf(latest, a, removed), viewOf(latest, a), nil},
		{"a new policy", viewOf(latest, a, contested), viewOf(placement.RemoveWins, a, contested), []string{"b"}},
	}
	for _, tt := range tests {
		if got := exitedBetween(tt.before, tt.after); !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
