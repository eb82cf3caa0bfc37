package measure

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys"
	"github.com/clusterluck/clusterluck/hashring"
)

// Digest returns a digest of the keys and their order, to check that two results
// measured the same keys.
func Digest(set *keys.Set) string {
	h := sha256.New()
	var length [8]byte
	for i := range set.Distinct() {
		key := set.Key(i)
		binary.LittleEndian.PutUint64(length[:], uint64(len(key)))
		h.Write(length[:])
		h.Write([]byte(key))
	}
	for i := range set.Len() {
		binary.LittleEndian.PutUint64(length[:], uint64(set.Index(i)))
		h.Write(length[:])
	}
	return hex.EncodeToString(h.Sum(nil)[:8])
}

// NodesDigest identifies the IDs, weights and zones of nodes, in order.
func NodesDigest(nodes []hashring.Node) string {
	h := sha256.New()
	for _, n := range nodes {
		fmt.Fprintf(h, "%q %d %q\n", n.ID, n.Weight, n.Zone)
	}
	return hex.EncodeToString(h.Sum(nil)[:8])
}
