package merkle_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/membership/internal/merkle"
	"github.com/zeebo/xxh3"
)

type item struct {
	key   string
	value int
}

func (i item) Key() string  { return i.key }
func (i item) Hash() uint64 { return xxh3.HashString(fmt.Sprint(i.key, "=", i.value)) }

// The Map must agree with a built-in map after every write, and earlier clones must not
// change.
func TestMapAgreesWithGoMap(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var m merkle.Map[item]
	dup := make(map[string]int)
	type snapshot struct {
		m    merkle.Map[item]
		sum  uint64
		n    int
		item item
	}
	var old []snapshot
	for step := range 4000 {
		v := item{fmt.Sprint("n", rng.IntN(1000)), rng.IntN(3)}
		gone := fmt.Sprint("n", rng.IntN(2000))
		m.Delete(gone)
		delete(dup, gone)
		m.Set(v)
		dup[v.key] = v.value
		if got, ok := m.Get(v.key); !ok || got != v {
			t.Fatalf("step %d: Get(%q) = %v, %v after Set", step, v.key, got, ok)
		}
		if step%400 == 0 {
			old = append(old, snapshot{m.Clone(), m.Sum(), m.Len(), v})
		}
	}

	var sum uint64
	for key, value := range dup {
		sum ^= item{key, value}.Hash()
	}
	if m.Sum() != sum || m.Len() != len(dup) {
		t.Errorf("sum %x of %d items, want %x of %d", m.Sum(), m.Len(), sum, len(dup))
	}
	i := 0
	for v := range m.All() {
		if dup[v.key] != v.value {
			t.Errorf("All yields %v, want value %d", v, dup[v.key])
		}
		i++
	}
	if i != len(dup) {
		t.Errorf("All yields %d items of %d", i, len(dup))
	}
	for _, s := range old {
		if got, _ := s.m.Get(s.item.key); s.m.Sum() != s.sum || s.m.Len() != s.n || got != s.item {
			t.Errorf("a clone changed after it was made")
		}
	}
}

// Comparing Merkle hashes must find every item that differs, and no bucket without one.
func TestSumsLocateDifferences(t *testing.T) {
	var a merkle.Map[item]
	for i := range 500 {
		a.Set(item{fmt.Sprint("n", i), 0})
	}
	b := a.Clone()
	want := []string{"n17", "n250", "n499", "new"}
	for _, key := range want {
		b.Set(item{key, 1})
	}
	var found []string
	as, bs := a.Sums(), b.Sums()
	for i := range as {
		if as[i] == bs[i] {
			continue
		}
		ab, bb := a.Branch(i), b.Branch(i)
		for j := range ab {
			if ab[j] == bb[j] {
				continue
			}
			at := uint8(i*merkle.Fanout + j)
			n := len(found)
			for _, v := range b.Bucket(at) {
				if got, ok := a.Get(v.key); !ok || got != v {
					found = append(found, v.key)
				}
			}
			if len(found) == n {
				t.Errorf("bucket %d has other sums and equal items", at)
			}
		}
	}
	slices.Sort(found)
	if !slices.Equal(found, want) {
		t.Errorf("sums lead to %v, want %v", found, want)
	}
}

func TestEmptyMap(t *testing.T) {
	var m merkle.Map[item]
	if _, ok := m.Get("a"); ok || m.Len() != 0 || m.Sum() != 0 || m.Sums() != (merkle.Sums{}) || m.Branch(3) != (merkle.Sums{}) || m.Bucket(7) != nil {
		t.Error("the zero Map is not empty")
	}
	for v := range m.All() {
		t.Errorf("the zero Map yields %v", v)
	}
}

// A map that is filled bucket by bucket, as a client's is, must yield its items.
func TestSetBucketCopiesAMap(t *testing.T) {
	var from, to merkle.Map[item]
	for i := range 100 {
		from.Set(item{fmt.Sprint("n", i), i})
	}
	for at := range merkle.Fanout * merkle.Fanout {
		to.SetBucket(uint8(at), from.Bucket(uint8(at)))
	}
	if got, want := slices.Collect(to.All()), slices.Collect(from.All()); !slices.Equal(got, want) {
		t.Errorf("got the items %v, want %v", got, want)
	}
}
