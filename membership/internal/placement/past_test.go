package placement_test

import (
	"math/rand/v2"
	"testing"

	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/vectorclock"
)

// Whatever the authors have seen of each other, a part is the merge of its operations as they were written.
func TestOnlyRestoresTheOperationsAsWritten(t *testing.T) {
	splits := 0
	for seed := range seeds(500) {
		h := newHistory(seed, 5)
		written := make(map[vectorclock.Dot]*placement.Entry)
		chosen := make(map[string]bool)
		for range 40 {
			m, other := h.members[h.rng.IntN(5)], h.members[h.rng.IntN(5)]
			m.entry = m.author.Write(start, m.entry, "b", placement.Op{By: "a"}.Superseding(m.entry))
			written[vectorclock.Dot{Actor: m.author.Actor, Count: m.author.Count}] = m.entry
			chosen[m.author.Actor] = h.rng.IntN(2) == 0
			m.entry = placement.Merge(m.entry, other.entry)

			var want *placement.Entry
			for dot := range m.entry.Ops() {
				if chosen[dot.Actor] {
					want = placement.Merge(want, written[dot])
				}
			}
			got := m.entry.Only(func(actor string) bool { return chosen[actor] })
			if got.Hash() != want.Hash() {
				t.Fatalf("seed %d: got the context %v, want %v", seed, got.Context(), want.Context())
			}
			if got != nil && got != m.entry {
				splits++
			}
		}
	}
	if splits == 0 {
		t.Error("no entry was split")
	}
}

func TestLongPastIsNotRecorded(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var e *placement.Entry
	for authors := range 130 {
		author := placement.NewAuthor(rng)
		e = author.Write(start, e, "b", placement.Op{By: "a"}.Superseding(e))
		if got, want := e.Separable(e.Context().Has), authors <= 127; got != want {
			t.Errorf("after %d authors: Separable = %t, want %t", authors, got, want)
		}
	}
}

// No value of the field makes a part claim more than the entry has seen.
func FuzzPast(f *testing.F) {
	rng := rand.New(rand.NewPCG(1, 2))
	first, second := placement.NewAuthor(rng), placement.NewAuthor(rng)
	op := placement.Op{By: "a"}
	base := first.Write(start, nil, "b", op)
	concurrent := first.Write(start, base, "b", op)
	valid := op.Superseding(base).More.Get(placement.FieldPast)
	for i := range len(valid) + 1 {
		f.Add(valid[:i])
	}
	f.Add(valid[:len(valid)-1] + "\x7f")
	f.Fuzz(func(t *testing.T, field string) {
		author, op := second, op
		op.More = op.More.With(placement.FieldPast, field)
		e := placement.Merge(concurrent, author.Write(start, base, "b", op))
		part := e.Only(func(actor string) bool { return actor == author.Actor })
		if part.Len() != 1 || !e.Context().Descends(part.Context()) {
			t.Errorf("got %d operations with the context %v, from %v", part.Len(), part.Context(), e.Context())
		}
	})
}
