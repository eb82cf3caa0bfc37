package vectorclock_test

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/big"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/vectorclock"
)

// prunedByDefinition applies the rule in the documentation of Policy, one entry at a time.
func prunedByDefinition(c *vectorclock.Clock, now int64, p vectorclock.Policy) (pruned []vectorclock.Removed) {
	var oldest []vectorclock.Removed
	for actor, e := range c.All() {
		if actor != p.Keep {
			oldest = append(oldest, vectorclock.Removed{Actor: actor, Entry: e})
		}
	}
	slices.SortStableFunc(oldest, func(a, b vectorclock.Removed) int { return cmp.Compare(a.Entry.Updated, b.Entry.Updated) })

	for _, r := range oldest {
		// An age saturates at the greatest int64, and at its negation.
		exact := new(big.Int).Sub(big.NewInt(now), big.NewInt(r.Entry.Updated))
		age := int64(exact.Sign()) * math.MaxInt64
		if exact.BitLen() < 64 {
			age = exact.Int64()
		}
		n := c.Len() - len(pruned)
		if n <= p.Lower || age <= p.Young || n <= p.Upper && age <= p.Old {
			break
		}
		pruned = append(pruned, r)
	}
	return pruned
}

// Trim counts and selects its entries without sorting them all. The times here rise or fall with
// the names, tie, or are extreme, and one entry is usually pending.
func TestTrimSelectsAsThePolicyDefines(t *testing.T) {
	rnd := rand.New(rand.NewPCG(9, 10))
	extremes := []int64{math.MinInt64, math.MinInt64 + 1, -1, 0, math.MaxInt64 - 1, math.MaxInt64}
	number := func() int64 {
		if rnd.IntN(8) == 0 {
			return extremes[rnd.IntN(len(extremes))]
		}
		return rnd.Int64N(40) - 5
	}
	actor := func(i int) string { return fmt.Sprintf("host-%02d", i) }

	for round := range rounds(20_000) {
		var c vectorclock.Clock
		size := 1 + rnd.IntN(24)
		for i := range size {
			updated := []int64{int64(i), int64(size - i), int64(i % 3), number()}[round%4]
			if _, err := c.Set(actor(i), 1, updated, updated); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := c.Set(actor(rnd.IntN(size)), 2, number(), 0); err != nil {
			t.Fatal(err)
		}

		now := number()
		p := vectorclock.Policy{
			Lower: rnd.IntN(size+2) - 1, Upper: rnd.IntN(size+2) - 1,
			Young: number(), Old: number(), Keep: actor(rnd.IntN(2 * size)),
		}
		want, left := prunedByDefinition(&c, now, p), maps.Collect(c.All())
		for _, r := range want {
			delete(left, r.Actor)
		}
		if got := c.Trim(now, p); !slices.Equal(got, want) || !maps.Equal(maps.Collect(c.All()), left) {
			t.Fatalf("round %d: at %d, %+v prunes %v and leaves %v, want %v and %v", round, now, p, got, c, want, left)
		}
		for i := range size + 1 {
			if got := c.Count(actor(i)); got != left[actor(i)].Count {
				t.Fatalf("round %d: Count(%q) = %d, want %d", round, actor(i), got, left[actor(i)].Count)
			}
		}
	}
}
