package measure

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"

	"github.com/clusterluck/clusterluck/hashring"
)

// Digest returns a digest of the keys and their order, to check that two results
// measured the same keys. It reports its progress as the phase "digest".
func (c *Config) Digest(ctx context.Context) (string, error) {
	set := c.Keys
	j := &job{ctx: ctx, pace: c.pace(), left: set.Distinct() + set.Records()}
	j.pace.begin("digest", int64(j.left))

	h := sha256.New()
	w := bufio.NewWriter(h) // writing to a hash never fails
	number := func(n int) { _, _ = w.Write(binary.LittleEndian.AppendUint64(w.AvailableBuffer(), uint64(n))) }
	for i := range j.indexes(0, set.Distinct()) {
		number(len(set.Key(i)))
		_, _ = w.WriteString(set.Key(i))
	}
	for i := range j.indexes(0, set.Records()) {
		key, from, to := set.Record(i)
		number(key)
		if count := to - from; count > 1 {
			number(-count) // unlike the index of a key
		}
	}
	_ = w.Flush()
	return hex.EncodeToString(h.Sum(nil)[:8]), j.finish()
}

// NodesDigest identifies the IDs, weights and zones of nodes, in order.
func NodesDigest(nodes []hashring.Node) string {
	h := sha256.New()
	for _, n := range nodes {
		fmt.Fprintf(h, "%q %d %q\n", n.ID, n.Weight, n.Zone)
	}
	return hex.EncodeToString(h.Sum(nil)[:8])
}
