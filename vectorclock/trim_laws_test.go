package vectorclock_test

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/vectorclock"
	"github.com/clusterluck/clusterluck/vectorclock/vectorclocktest"
)

// A version is a clock that may be pruned, with the greatest count that it has seen of each actor.
type version struct {
	vectorclock.Clock
	seen map[string]uint64
}

// A lawCase holds the arguments of a law: three versions of one history, and a write that follows a.
type lawCase struct {
	a, b, c *version
	written vectorclock.Clock
	dot     vectorclock.Dot
}

// prunedVersions returns every version of a history in which replicas write, merge and prune, each by
// a policy of its own. The policies prune writes that have not spread, and the system clocks differ.
func prunedVersions(rng *rand.Rand) (all []*version, now int64) {
	replicas := make([]version, 2+rng.IntN(3))
	policies := make([]vectorclock.Policy, len(replicas))
	for i := range replicas {
		replicas[i].seen = make(map[string]uint64)
		policies[i] = vectorclock.Policy{Lower: rng.IntN(4), Upper: rng.IntN(6), Young: rng.Int64N(40), Old: rng.Int64N(200)}
	}

	for range 40 {
		now += rng.Int64N(20)
		i := rng.IntN(len(replicas))
		r, local := &replicas[i], now+10*int64(i)
		actor := fmt.Sprint("r", i, "-", rng.IntN(3))
		switch rng.IntN(8) {
		case 0, 1:
			peer := &replicas[rng.IntN(len(replicas))]
			r.Merge(&peer.Clock)
			for actor, count := range peer.seen {
				r.seen[actor] = max(r.seen[actor], count)
			}
		case 2, 3:
			r.Trim(local, policies[i])
		case 4:
			testenv.Must(0, r.Insert(actor, local))
		default:
			r.seen[actor] = testenv.Must(r.Increment(actor, local)).Count
		}
		all = append(all, &version{r.Clock, maps.Clone(r.seen)})
	}
	return all, now
}

func mergeOf(a, b vectorclock.Clock) vectorclock.Clock {
	a.Merge(&b)
	return a
}

func meetOf(a, b vectorclock.Clock) vectorclock.Clock {
	a.Meet(&b)
	return a
}

func descends(a, b vectorclock.Clock) bool { return a.Descends(&b) }

func isIdentical(a, b vectorclock.Clock) bool { return a.Identical(&b) }

// equalEntries reports whether two clocks are Equal and have the same entries. Their summaries may differ.
func equalEntries(a, b vectorclock.Clock) bool {
	return a.Equal(&b) && maps.Equal(maps.Collect(a.All()), maps.Collect(b.All()))
}

func binaryOf(c vectorclock.Clock) []byte { return testenv.Must(c.MarshalBinary()) }

func decodedCopy(c vectorclock.Clock) (d vectorclock.Clock) {
	testenv.Must(0, d.UnmarshalBinary(binaryOf(c)))
	return d
}

// prunedLaws restates each law of package vectorclocktest for clocks that may be pruned.
var prunedLaws = map[string]func(k lawCase) bool{
	"order is pointwise": func(k lawCase) bool {
		a, b := testenv.Must(vectorclock.FromCounts(k.a.seen, 0)), testenv.Must(vectorclock.FromCounts(k.b.seen, 0))
		return k.a.Compare(&k.b.Clock) == a.Compare(&b)
	},
	"order mirrors": func(k lawCase) bool {
		return k.a.Compare(&k.b.Clock) == k.b.Compare(&k.a.Clock).Reverse()
	},
	"order is transitive": func(k lawCase) bool {
		return !descends(k.a.Clock, k.b.Clock) || !descends(k.b.Clock, k.c.Clock) || descends(k.a.Clock, k.c.Clock)
	},
	"order is antisymmetric": func(k lawCase) bool {
		return !k.a.Equal(&k.b.Clock) || maps.Equal(k.a.seen, k.b.seen)
	},
	"order is of what was seen, not of how it is held": func(k lawCase) bool {
		a, b := decodedCopy(k.a.Clock), decodedCopy(k.b.Clock)
		return a.Compare(&b) == k.a.Compare(&k.b.Clock)
	},
	"events are covered in order": func(k lawCase) bool {
		return k.a.Covers(vectorclock.Dot{Actor: k.dot.Actor, Count: k.a.seen[k.dot.Actor]})
	},
	"increment counts one": func(k lawCase) bool { return k.dot.Count == k.a.seen[k.dot.Actor]+1 },
	"increment is after": func(k lawCase) bool {
		return k.written.Compare(&k.a.Clock) == vectorclock.After && k.dot.Count > k.a.seen[k.dot.Actor]
	},
	"time never goes back": func(k lawCase) bool {
		before, _ := k.a.Entry(k.dot.Actor)
		after, _ := k.written.Entry(k.dot.Actor)
		return after.Updated >= before.Updated
	},
	"clone is apart": func(k lawCase) bool {
		want, clone := binaryOf(k.a.Clock), k.a.Clone()
		testenv.Must(clone.Increment(k.dot.Actor, 0))
		clone.Trim(1e6, vectorclock.Policy{})
		return bytes.Equal(binaryOf(k.a.Clock), want)
	},
	"merge leaves its arguments": func(k lawCase) bool {
		a, b := binaryOf(k.a.Clock), binaryOf(k.b.Clock)
		clone := k.a.Clone()
		clone.Merge(&k.b.Clock)
		return bytes.Equal(binaryOf(k.a.Clock), a) && bytes.Equal(binaryOf(k.b.Clock), b)
	},
	"merge commutes": func(k lawCase) bool {
		return equalEntries(mergeOf(k.a.Clock, k.b.Clock), mergeOf(k.b.Clock, k.a.Clock))
	},
	"merge associates": func(k lawCase) bool {
		a, b, c := k.a.Clock, k.b.Clock, k.c.Clock
		return equalEntries(mergeOf(mergeOf(a, b), c), mergeOf(a, mergeOf(b, c)))
	},
	"merge is idempotent": func(k lawCase) bool { return isIdentical(mergeOf(k.a.Clock, k.a.Clock), k.a.Clock) },
	"merge absorbs": func(k lawCase) bool {
		merged := mergeOf(k.a.Clock, k.b.Clock)
		return equalEntries(mergeOf(merged, k.b.Clock), merged)
	},
	"merge is an upper bound": func(k lawCase) bool {
		merged := mergeOf(k.a.Clock, k.b.Clock)
		return descends(merged, k.a.Clock) && descends(merged, k.b.Clock)
	},
	"merge is the least upper bound": func(k lawCase) bool {
		a, b, c := k.a.Clock, k.b.Clock, k.c.Clock
		return !descends(c, a) || !descends(c, b) || descends(c, mergeOf(a, b))
	},
	"merge keeps entries whole": func(k lawCase) bool {
		merged := mergeOf(k.a.Clock, k.b.Clock)
		for actor, e := range merged.All() {
			a, _ := k.a.Entry(actor)
			b, _ := k.b.Entry(actor)
			if e != a && e != b {
				return false
			}
		}
		return true
	},
	"merge says whether it changed": func(k lawCase) bool {
		merged := k.a.Clone()
		changed := merged.Merge(&k.b.Clock)
		return changed != merged.Identical(&k.a.Clock)
	},
	"meet commutes": func(k lawCase) bool {
		return equalEntries(meetOf(k.a.Clock, k.b.Clock), meetOf(k.b.Clock, k.a.Clock))
	},
	"meet associates": func(k lawCase) bool {
		a, b, c := k.a.Clock, k.b.Clock, k.c.Clock
		return equalEntries(meetOf(meetOf(a, b), c), meetOf(a, meetOf(b, c)))
	},
	"meet is the greatest lower bound": func(k lawCase) bool {
		a, b, c := k.a.Clock, k.b.Clock, k.c.Clock
		meet := meetOf(a, b)
		greatest := !descends(a, c) || !descends(b, c) || descends(meet, c)
		return descends(a, meet) && descends(b, meet) && greatest
	},
	"meet and merge absorb each other": func(k lawCase) bool {
		a, b := k.a.Clock, k.b.Clock
		return equalEntries(mergeOf(a, meetOf(a, b)), a) && equalEntries(meetOf(a, mergeOf(a, b)), a)
	},
	"encoding comes back": func(k lawCase) bool { return isIdentical(decodedCopy(k.a.Clock), k.a.Clock) },
	"encoding is canonical": func(k lawCase) bool {
		return bytes.Equal(binaryOf(k.a.Clock), binaryOf(k.b.Clock)) == k.a.Identical(&k.b.Clock)
	},
	"decoding is strict": func(k lawCase) bool {
		var c vectorclock.Clock
		data := binaryOf(k.a.Clock)
		return c.UnmarshalBinary(data[:len(data)-1]) != nil && c.UnmarshalBinary(append(data, 0)) != nil
	},
	"a delta leads from its base to the clock": func(k lawCase) bool {
		base, merged := k.a.Clone(), mergeOf(k.a.Clock, k.b.Clock)
		delta := testenv.Must(merged.AppendDelta(nil, &base))
		return base.ApplyDelta(delta) == nil && base.Identical(&merged)
	},
	"a delta is of one base": func(k lawCase) bool {
		other := k.b.Clone()
		delta := testenv.Must(k.written.AppendDelta(nil, &k.a.Clock))
		return (other.ApplyDelta(delta) == nil) == k.a.Identical(&k.b.Clock)
	},
}

// lawsLostByPruning are the laws that the documentation of Trim lists as not holding.
var lawsLostByPruning = []string{
	"order is pointwise",
	"order is transitive",
	"order is antisymmetric",
	"events are covered in order",
	"increment counts one",
	"merge is the least upper bound",
	"meet is the greatest lower bound",
}

// Every law of unpruned clocks either holds for pruned ones, or is documented as lost and has a counterexample.
func TestLawsOfPrunedClocks(t *testing.T) {
	var cases []lawCase
	for seed := range testenv.Size(60, 600, 3000) {
		rng := rand.New(rand.NewPCG(uint64(seed), 3))
		all, now := prunedVersions(rng)
		pick := func() *version { return all[rng.IntN(len(all))] }
		for range 100 {
			k := lawCase{a: pick(), b: pick(), c: pick()}
			k.written = k.a.Clone()
			k.dot = testenv.Must(k.written.Increment(fmt.Sprint("r0-", rng.IntN(3)), rng.Int64N(now+1)))
			cases = append(cases, k)
		}
	}

	for _, name := range vectorclocktest.Names() {
		t.Run(name, func(t *testing.T) {
			holds := prunedLaws[name]
			if holds == nil {
				t.Fatal("the law is not stated for pruned clocks")
			}

			i := slices.IndexFunc(cases, func(k lawCase) bool { return !holds(k) })
			switch lost := slices.Contains(lawsLostByPruning, name); {
			case lost && i < 0:
				t.Error("the law is documented as lost, but has no counterexample")
			case !lost && i >= 0:
				k := cases[i]
				t.Errorf("case %d breaks the law:\n%s\n%s\n%s", i, text(&k.a.Clock), text(&k.b.Clock), text(&k.c.Clock))
			}
		})
	}
}
