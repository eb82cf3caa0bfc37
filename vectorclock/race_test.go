package vectorclock_test

import (
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/vectorclock"
)

// Any number of goroutines may read and clone a clock while its clones are written.
// Reads fill shared caches, and here all readers race to fill them first. The race
// detector must report nothing, and every reader must get the same results.
func TestConcurrentReadsWhileClonesAreWritten(t *testing.T) {
	rnd := rand.New(rand.NewPCG(8, 8))
	source, other := random(t, rnd, 200), random(t, rnd, 200)
	data, err := source.MarshalBinary()
	if err != nil {
		t.Fatal(err)
	}
	want, hash := source.Compare(other), source.Hash()
	for range 20 {
		shared, alike := new(vectorclock.Clock), new(vectorclock.Clock)
		for _, c := range []*vectorclock.Clock{shared, alike} { // decode, so that their caches are empty
			if err := c.UnmarshalJSON([]byte(text(source))); err != nil {
				t.Fatal(err)
			}
		}
		var all sync.WaitGroup
		for g := range 4 {
			all.Go(func() {
				c := shared.Clone()
				if shared.Compare(alike) != vectorclock.Equal || shared.Compare(other) != want || shared.Hash() != hash {
					t.Errorf("goroutine %d: the shared clock compares in another way", g)
				}
				if _, err := c.Increment("writer", 7); err != nil {
					t.Error(err)
				}
				c.Merge(other)
				c.Trim(1<<50, vectorclock.Policy{Upper: 3})
				if got, err := shared.MarshalBinary(); err != nil || string(got) != string(data) {
					t.Errorf("goroutine %d: the shared clock changed: %v", g, err)
				}
			})
		}
		all.Wait()
	}
}

// A loop may unmarshal into one variable and hand each result to another goroutine by
// assignment. That goroutine then owns the clock, and may change its actors while the loop
// unmarshals the next one. The race detector must report nothing.
func TestUnmarshalBinaryWhileTheLastResultIsWritten(t *testing.T) {
	sent := testenv.Must(vectorclock.FromCounts(map[string]uint64{"a": 1, "c": 2}, 1))
	data := testenv.Must(sent.MarshalBinary())

	var all sync.WaitGroup
	var received vectorclock.Clock
	for range 50 {
		if err := received.UnmarshalBinary(data); err != nil {
			t.Fatal(err)
		}
		all.Add(1)
		go func(own vectorclock.Clock) {
			defer all.Done()
			for _, actor := range []string{"b", "d"} {
				testenv.Must(own.Increment(actor, 2))
				testenv.Must(own.MarshalBinary())
			}
			own.Remove("a")
			if got, want := own.String(), "{b:1 c:2 d:1}"; got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}(received)
	}
	all.Wait()
}
