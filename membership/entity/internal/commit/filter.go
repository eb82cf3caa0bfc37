package commit

import (
	"bytes"
	"encoding/binary"
	"sync"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A full filter has 8 bits for each name, and mistakes about 1 in 40 other names for one of them.
const (
	filterBytes = 2 << 20
	filterNames = filterBytes
)

// A nameFilter is a Bloom filter of the request IDs in the table. It spares a busy key a read before each new
// request, which would limit the key to one request per round trip. The keys of a kind share it, so its size is fixed.
// When it is full, it starts over with a new generation.
//
// The zero value is empty. It is safe for concurrent use.
type nameFilter struct {
	mu         sync.Mutex
	bits       []byte // nil until the first name
	names      int
	generation uint64
}

// A coverage is the range of names in which a [nameFilter] has every row of one key. The key reads its
// rows in the order of their names, so the range starts at the first. The zero value is empty.
type coverage struct {
	generation uint64 // of the filter
	through    []byte // the last name of the range
	all        bool   // the range has no end
}

// current returns c, or an empty coverage if the filter has started over.
func (f *nameFilter) current(c coverage) coverage {
	f.mu.Lock()
	defer f.mu.Unlock()
	if c.generation != f.generation {
		return coverage{generation: f.generation}
	}
	return c
}

func (f *nameFilter) add(rows []store.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.bits == nil {
		f.bits = make([]byte, filterBytes)
	}
	if f.names >= filterNames {
		clear(f.bits)
		f.names = 0
		f.generation++
	}
	for _, row := range rows {
		if !f.hasLocked(row.ID.Name) {
			f.names++
		}
		for _, bit := range filterBits(row.ID.Name) {
			f.bits[bit/8] |= 1 << (bit % 8)
		}
	}
}

// excludes reports whether the key with the given coverage certainly has no row with a name.
func (f *nameFilter) excludes(c coverage, name [16]byte) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	covered := c.all || bytes.Compare(name[:], c.through) <= 0
	return covered && c.generation == f.generation && !f.hasLocked(name)
}

func (f *nameFilter) hasLocked(name [16]byte) bool {
	for _, bit := range filterBits(name) {
		if f.bits == nil || f.bits[bit/8]&(1<<(bit%8)) == 0 {
			return false
		}
	}
	return true
}

// filterBits needs no hash function, because a name is a hash.
func filterBits(name [16]byte) (bits [4]uint32) {
	for i := range bits {
		bits[i] = binary.BigEndian.Uint32(name[4*i:]) % (8 * filterBytes)
	}
	return bits
}
