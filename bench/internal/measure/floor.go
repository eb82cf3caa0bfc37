package measure

import (
	"math/bits"

	"github.com/zeebo/xxh3"
)

// A Floor is the lower bound for the lookup of an owner: a call that hashes the key, loads one word of a table, and returns the name
// that the word selects. The table's contents are meaningless.
type Floor struct {
	lines [][8]uint64
	names []string
}

// NewFloor returns a floor over a table of about the given number of bytes, in
// cache lines. There must be at least one name.
func NewFloor(bytes int, names []string) *Floor {
	f := &Floor{make([][8]uint64, max(bytes/64, 1)), names}
	for i := range f.lines {
		f.lines[i][0] = uint64(i % len(names)) // also touches the pages, so that they are mapped
	}
	return f
}

// Owners looks every key up, and returns the total length of the names.
func (f *Floor) Owners(keys []string) (n int) {
	for _, k := range keys {
		n += len(f.owner(k))
	}
	return n
}

// owner is not inlined, because no library's lookup is small enough for that.
//
//go:noinline
func (f *Floor) owner(key string) string {
	line, _ := bits.Mul64(xxh3.HashString(key), uint64(len(f.lines)))
	return f.names[f.lines[line][0]]
}
