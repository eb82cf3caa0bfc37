package compat_test

import (
	"errors"
	"slices"
	"strconv"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/hashring/compat"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// The golden files record the original's nodes for keys, so a partition must have the nodes of
// its keys.
func TestPartitionHasTheNodesOfItsKeys(t *testing.T) {
	const partitions = 23
	for _, scheme := range []compat.Scheme{compat.BuraksezerV0, compat.BuraksezerV1} {
		table := testenv.Must(compat.New(compat.Options{Scheme: scheme, Partitions: partitions}, hashring.NodesOf("a", "b", "c", "d")...))
		for i := range 700 {
			key, n := strconv.Itoa(i), i%7-1
			want := []string{"kept"}
			for node := range table.Successors(key) {
				if len(want) <= n {
					want = append(want, node.ID)
				}
			}

			partition := int(xxhash.Sum64String(key) % partitions)
			got, err := table.AppendPartitionOwners([]string{"kept"}, partition, n)
			if err != nil || !slices.Equal(got, want) {
				t.Fatalf("%v: got %q and error %v for %d nodes of partition %d, want %q", scheme, got, err, n, partition, want)
			}
		}
	}
}

func TestPartitionWithoutOwners(t *testing.T) {
	table := func(scheme compat.Scheme, ids ...string) *compat.Table {
		return testenv.Must(compat.New(compat.Options{Scheme: scheme}, hashring.NodesOf(ids...)...))
	}
	for _, tt := range []struct {
		name      string
		table     *compat.Table
		partition int
		err       error
	}{
		{"no nodes", table(compat.BuraksezerV1), 270, nil},
		{"negative number", table(compat.BuraksezerV1, "a"), -1, hashring.ErrOptions},
		{"number beyond the last", table(compat.BuraksezerV1, "a"), 271, hashring.ErrOptions},
		{"scheme without partitions", table(compat.Nginx, "a"), 0, errors.ErrUnsupported},
		{"zero table", new(compat.Table), 0, errors.ErrUnsupported},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got, err := tt.table.AppendPartitionOwners([]string{"kept"}, tt.partition, 1)
			if !errors.Is(err, tt.err) || !slices.Equal(got, []string{"kept"}) {
				t.Errorf("got %q and error %v, want only the given element and error %v", got, err, tt.err)
			}
		})
	}
}
