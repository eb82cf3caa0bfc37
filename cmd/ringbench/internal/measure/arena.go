package measure

import (
	"math/rand/v2"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys"
)

// An arena holds the keys that timed loops iterate over, in input order. A short
// input is repeated to fill it, and a long one is sampled in random contiguous
// runs.
type arena struct {
	keys []string
}

// stretches is the number of runs that an arena samples from a long input.
const stretches = 64

// newArena returns an arena of size keys.
func newArena(set *keys.Set, size int, rng *rand.Rand) *arena {
	a := &arena{keys: make([]string, 0, size)}
	if set.Len() <= size {
		for len(a.keys) < size {
			for i := range min(set.Len(), size-len(a.keys)) {
				a.keys = append(a.keys, set.At(i))
			}
		}
		return a
	}
	length := size / stretches
	for range stretches {
		from := rng.IntN(set.Len() - length)
		for i := range length {
			a.keys = append(a.keys, set.At(from+i))
		}
	}
	return a
}

// clone returns a copy of the keys in new memory.
func (a *arena) clone() []string { return contiguous(a.keys) }

// contiguous copies keys into new, contiguous memory.
func contiguous(keys []string) []string {
	size := 0
	for _, key := range keys {
		size += len(key)
	}
	var text strings.Builder
	text.Grow(size)
	for _, key := range keys {
		text.WriteString(key)
	}
	all, at := text.String(), 0
	out := make([]string, len(keys))
	for i, key := range keys {
		out[i] = all[at : at+len(key)]
		at += len(key)
	}
	return out
}
