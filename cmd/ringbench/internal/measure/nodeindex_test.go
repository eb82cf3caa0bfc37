package measure

import (
	"testing"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/topology"
)

// The sizes are on both sides of the fullest table.
func TestNodeIndexFindsEveryNode(t *testing.T) {
	for _, n := range []int{1, 2047, 2048} {
		nodes := topology.Numbered(n)
		index := newNodeIndex(nodes)
		for want, node := range nodes {
			if got := index.of(node.ID); got != want {
				t.Fatalf("%s of %d nodes has the index %d, want %d", node.ID, n, got, want)
			}
		}
	}
}
