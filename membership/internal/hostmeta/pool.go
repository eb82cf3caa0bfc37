package hostmeta

import (
	"slices"
	"strings"
)

// PoolPrefix, followed by a name, is the key with which a member announces that it is in a pool.
const PoolPrefix = "$clusterluck/pool/"

// Pools returns the sorted pools that meta announces.
func Pools(meta map[string]string) (pools []string) {
	for key, value := range meta {
		if name, ok := strings.CutPrefix(key, PoolPrefix); ok && value != "" {
			pools = append(pools, name)
		}
	}
	slices.Sort(pools)
	return pools
}

// poolsOnlyIn returns the pools that meta announces, and other does not.
func poolsOnlyIn(meta, other map[string]string) []string {
	return slices.DeleteFunc(Pools(meta), func(name string) bool { return other[PoolPrefix+name] != "" })
}
