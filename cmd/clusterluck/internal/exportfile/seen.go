package exportfile

import (
	"cmp"
	"hash/maphash"
	"slices"
)

// Seen finds the keys that an export repeats. It keeps 16 bytes for each key, whatever its length. It compares
// 76 bits of a randomly seeded hash, so two of a billion keys collide in one run of 100,000. The zero value is ready to use.
type Seen struct {
	seeds  [2]maphash.Seed
	shards [][]seenKey // each is sorted, and small enough for an insertion to be cheap
}

const seenShards = 1 << 12

type seenKey struct {
	hash           uint64
	line, checksum uint32
}

// Add records that a line has a key, and a content with the given checksum. If an earlier line has the key, Add
// instead returns the number of that line and its checksum. The number is 0 otherwise.
func (s *Seen) Add(key string, line int, checksum uint32) (earlierLine int, earlierChecksum uint32) {
	if s.shards == nil {
		s.seeds, s.shards = [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, make([][]seenKey, seenShards)
	}
	shard, hash := &s.shards[maphash.String(s.seeds[0], key)%seenShards], maphash.String(s.seeds[1], key)
	i, found := slices.BinarySearchFunc(*shard, hash, func(k seenKey, hash uint64) int { return cmp.Compare(k.hash, hash) })
	if found {
		return int((*shard)[i].line), (*shard)[i].checksum
	}

	if n := len(*shard); n == cap(*shard) { // append would double it
		*shard = append(make([]seenKey, 0, n+n/8+4), *shard...)
	}
	*shard = slices.Insert(*shard, i, seenKey{hash, uint32(line), checksum})
	return 0, 0
}
