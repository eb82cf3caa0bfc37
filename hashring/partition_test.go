package hashring_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
)

func partitionTable(t testing.TB, nodes []hashring.Node, partitions, replicas int) *hashring.PartitionTable {
	t.Helper()
	table, err := hashring.NewPartitionTable(nodes, partitions, replicas)
	if err != nil {
		t.Fatal(err)
	}
	return table
}
