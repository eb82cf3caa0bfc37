package vectorclock_test

import (
	"maps"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/clusterluck/clusterluck/vectorclock"
)

// Forget walks both states in step. It must remove exactly the retired actors that have no value,
// and whose writes stable has all seen superseded.
func TestForgetMatchesItsDefinition(t *testing.T) {
	rnd := rand.New(rand.NewPCG(11, 12))
	write := func(s *vectorclock.Siblings[string], times int) {
		for range times {
			var context vectorclock.Clock
			if rnd.IntN(3) == 0 {
				context = s.Context()
			}
			if _, err := s.Put(&context, "host-"+strconv.Itoa(rnd.IntN(8)), "v"); err != nil {
				t.Fatal(err)
			}
		}
	}
	superseded := func(s *vectorclock.Siblings[string]) map[string]uint64 {
		n := counts(s.Context())
		for dot := range s.Values() {
			n[dot.Actor]--
		}
		return n
	}

	for round := range rounds(10_000) {
		var s vectorclock.Siblings[string]
		write(&s, rnd.IntN(12))
		stable := s.Clone()
		write(&s, rnd.IntN(4))
		write(&stable, rnd.IntN(4))
		retired := func(actor string) bool { return actor != "host-"+strconv.Itoa(round%8) }

		want, own, inStable := counts(s.Context()), superseded(&s), superseded(&stable)
		before, valuesBefore := len(want), values(&s)
		maps.DeleteFunc(want, func(actor string, count uint64) bool {
			return own[actor] == count && inStable[actor] >= count && retired(actor)
		})
		removed := s.Forget(&stable, retired)
		if got := counts(s.Context()); removed != before-len(want) || !maps.Equal(got, want) || !maps.Equal(values(&s), valuesBefore) {
			t.Fatalf("round %d: Forget removed %d and left %v, want %d and %v", round, removed, got, before-len(want), want)
		}
	}
}

func TestForgetReadsStableOnlyForWritersWithoutValues(t *testing.T) {
	var s vectorclock.Siblings[string]
	if _, err := s.Put(new(vectorclock.Clock), "a", "v"); err != nil {
		t.Fatal(err)
	}
	if got := s.Forget(nil, nil); got != 0 {
		t.Errorf("Forget removed %d writers that have values", got)
	}
}

func TestForgetOfNothingDoesNotAllocate(t *testing.T) {
	var s vectorclock.Siblings[string]
	for i := range 40 {
		if _, err := s.Put(new(s.Context()), strconv.Itoa(i), "v"); err != nil {
			t.Fatal(err)
		}
	}
	stable := s.Clone()
	if got := testing.AllocsPerRun(10, func() { s.Forget(&stable, func(string) bool { return false }) }); got != 0 {
		t.Errorf("Forget allocates %v times, want 0", got)
	}
}
