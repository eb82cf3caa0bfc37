package placement_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/vectorclock"
)

func TestTable(t *testing.T) {
	author := placement.NewAuthor(rand.New(rand.NewPCG(1, 1)))
	var table placement.Table
	merge := func(id string, r placement.Reason) {
		t.Helper()
		known, _ := table.Get(id)
		e := author.Write(start, known, id, placement.Op{Reason: r})
		if old, cur, changed := table.Merge(e); old != known || cur != e || !changed {
			t.Errorf("Merge of an update for %q: %v, %v, %v", id, old, cur, changed)
		}
		if old, cur, changed := table.Merge(e); old != e || cur != e || changed {
			t.Errorf("Merge of the same about %q: %v, %v, %v", id, old, cur, changed)
		}
	}
	merge("a", placement.Inserted)
	merge("b", placement.Inserted)
	merge(placement.Config, placement.Updated)
	merge("b", placement.Removed)
	merge("c", placement.Met)

	members := 0
	for e := range table.All() {
		if placement.IsNode(e.Key()) && e.Present(placement.Latest) {
			members++
		}
	}
	if members != 2 || table.Len() != 4 {
		t.Errorf("%d members of %d ids, want a and c of 4", members, table.Len())
	}
	clock := table.VClock()
	if clock.Len() != 1 || !clock.Covers(vectorclock.Dot{Actor: author.Actor, Count: 5}) {
		t.Errorf("VClock() = %v, want all 5 operations of one author", clock)
	}
}

// A full table must still merge entries from other members, or the tables would never
// converge. Only local writes of new IDs are rejected.
func TestTableRoom(t *testing.T) {
	author := placement.NewAuthor(rand.New(rand.NewPCG(1, 1)))
	var table placement.Table
	for i := range 5 {
		if err := table.Room(4, 1); (err != nil) != (i >= 4) || i >= 4 && !errors.Is(err, placement.ErrFull) {
			t.Errorf("Room(4, 1) beside %d ids: %v", i, err)
		}
		table.Merge(author.Write(start, nil, fmt.Sprint("n", i), placement.Op{Reason: placement.Inserted}))
	}
	if table.Len() != 5 {
		t.Errorf("the table has %d ids, want all 5 that it was given", table.Len())
	}
	for _, ok := range []error{table.Room(4, 0), table.Room(0, 1), table.Room(0, placement.DefaultLimit-5)} {
		if ok != nil {
			t.Error(ok)
		}
	}
	if table.Room(0, placement.DefaultLimit-4) == nil {
		t.Error("Room allows more than the default limit")
	}
}

// oldTable returns a table in which n nodes joined, and one member removed them all.
func oldTable(n int) (table placement.Table) {
	rng := rand.New(rand.NewPCG(1, 1))
	remover := placement.NewAuthor(rng)
	for i := range n {
		id, author := fmt.Sprint("n", i), placement.NewAuthor(rng)
		joined := author.Write(start, nil, id, placement.Op{Reason: placement.Met})
		table.Merge(remover.Write(start, joined, id, placement.Op{Kind: placement.Tomb, Reason: placement.Removed}))
	}
	return table
}

func TestVClockMergesAllEntries(t *testing.T) {
	for n := range 20 {
		table, want := oldTable(n), new(vectorclock.Clock)
		for e := range table.All() {
			want.Merge(e.Context())
		}
		if got := table.VClock(); !got.Equal(want) {
			t.Errorf("the clock of %d entries is %v, want %v", n, got, want)
		}
	}
}

func BenchmarkVClock(b *testing.B) {
	table := oldTable(10_000)
	b.ReportAllocs()
	for b.Loop() {
		table.VClock()
	}
}
