package hashring

import (
	"math/bits"
	"runtime"
	"slices"

	"github.com/zeebo/xxh3"
)

const (
	// batchKeys is the number of keys whose lines are loaded together. Their lines
	// must fit in the L1 cache.
	batchKeys = 128
	// batchMinKeys and batchMinLines are the sizes below which the extra passes of a
	// batch cost more than the cache misses that they overlap.
	batchMinKeys  = 8
	batchMinLines = 4096
)

// AppendOwnerBatch appends the ID of the owner of each key to dst, in the order of the
// keys, and returns the extended slice. If the ring is empty, it appends an empty string
// for each key.
//
// The results equal those of [Snapshot.Owner]. For a ring that exceeds the CPU's caches,
// with the [V1] layout and one probe, a batch is faster because its cache misses
// overlap. If dst has enough capacity, it allocates no more than Owner does.
func (s *Snapshot) AppendOwnerBatch(dst, keys []string) []string {
	start := len(dst)
	dst = slices.Grow(dst, len(keys))[:start+len(keys)]
	ids := dst[start:]
	for len(s.t.direct) >= batchMinLines && len(keys) >= batchMinKeys {
		n := min(len(keys), batchKeys)
		s.ownerBatch(ids[:n], keys[:n])
		ids, keys = ids[n:], keys[n:]
	}
	for i, key := range keys {
		ids[i], _ = s.Owner(key)
	}
	return dst
}

// ownerBatch sets ids to the owners of at most batchKeys keys. The table must have
// direct lines.
func (s *Snapshot) ownerBatch(ids, keys []string) {
	var buf [batchKeys]uint64
	hashes, direct := buf[:len(keys)], s.t.direct
	for i, key := range keys {
		hashes[i] = xxh3.HashString(key)
	}
	// Go has no prefetch, so load a byte of each line. The loop is short enough for the
	// CPU to have many of those loads in flight.
	var sum byte
	for _, h := range hashes {
		bucket, _ := bits.Mul64(h, uint64(len(direct)))
		sum += direct[bucket].ends[0]
	}
	runtime.KeepAlive(sum)
	ids = ids[:len(hashes)]
	for i, h := range hashes {
		bucket, rest := bits.Mul64(h, uint64(len(direct)))
		l, place := &direct[bucket], rest>>(64-placeBits)
		lane := l.rank(place)
		slot := int(l.slots[lane])
		if l.shares(lane, place) || slot >= len(s.m.ids) || s.t.lines.isStale(bucket) {
			slot = int(s.t.point(s.t.seek(h)).slot())
		}
		ids[i] = s.m.ids[slot]
	}
}
