package vectorclock_test

import (
	"errors"
	"maps"
	"strconv"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/vectorclock"
)

func TestFromCounts(t *testing.T) {
	for _, tt := range []struct {
		name   string
		counts map[string]uint64
		err    error
	}{
		{"nil map", nil, nil},
		{"extreme counts", map[string]uint64{"c": 3, "a": 0, "b": vectorclock.MaxCount}, nil},
		{"most actors that are sorted in place", manyCounts(12), nil},
		{"one actor more", manyCounts(13), nil},
		{"two faults, of which the first actor's is reported", map[string]uint64{"a": vectorclock.MaxCount + 1, "\xff": 1}, vectorclock.ErrCount},
		{"empty name", map[string]uint64{"a": 1, "": 1}, vectorclock.ErrActor},
		{"name that is not UTF-8", map[string]uint64{"\xff": 1}, vectorclock.ErrActor},
		{"count over the limit", map[string]uint64{"a": vectorclock.MaxCount + 1}, vectorclock.ErrCount},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c, err := vectorclock.FromCounts(tt.counts, 7)
			if !errors.Is(err, tt.err) {
				t.Fatalf("got error %v, want %v", err, tt.err)
			}
			if err != nil {
				return
			}
			var want vectorclock.Clock
			for actor, count := range tt.counts {
				testenv.Must(want.Set(actor, count, 7, 7))
			}
			if !c.Identical(&want) || !maps.Equal(c.Counts(), tt.counts) {
				t.Errorf("got %v with the counts %v, want %v", c, c.Counts(), want)
			}
		})
	}
}

func manyCounts(n int) map[string]uint64 {
	counts := make(map[string]uint64)
	for i := range n {
		counts[strconv.Itoa(i)] = uint64(i)
	}
	return counts
}

func TestCountsIncludeAWriteAfterClone(t *testing.T) {
	original := testenv.Must(vectorclock.FromCounts(map[string]uint64{"a": 1}, 1))
	c := original.Clone()
	testenv.Must(c.Increment("a", 2))
	if got := c.Counts()["a"]; got != 2 {
		t.Errorf("got count %d, want 2", got)
	}
}
