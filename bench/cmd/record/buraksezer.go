package main

import (
	"context"
	"fmt"
	"slices"

	v0 "github.com/buraksezer/consistent"
	v1 "github.com/buraksezer/consistent/release1" // see go.mod
	"github.com/cespare/xxhash/v2"

	"github.com/clusterluck/clusterluck/internal/golden"
)

func buraksezerCases() []golden.Case {
	cs := append(equal("node%d"), special("empty key", names(address, 7), ""))
	// In version 0, point 10 of the first has the label of point 0 of the second.
	cs = append(cs, ties("tie", "node1", "node11")...)
	cs = append(cs, with("FNV", golden.Options{FNV: true}, equal(address))...)
	cs = append(cs, with("tight", golden.Options{Partitions: 1009, Points: 7, Load: 1.05}, equal(address))...)
	return append(cs, with("7 partitions", golden.Options{Partitions: 7}, equal(address)[:2])...)
}

func askBuraksezerV0(_ context.Context, _ string, c golden.Case, keys []string) ([]int, error) {
	var members []v0.Member
	for _, id := range c.Nodes {
		members = append(members, member(id))
	}
	r := v0.New(members, v0.Config{Hasher: hasherOf(c), PartitionCount: c.Partitions, ReplicationFactor: c.Points, Load: c.Load})
	return askPartitions(c, keys, r.LocateKey, r.GetClosestN)
}

func askBuraksezerV1(_ context.Context, _ string, c golden.Case, keys []string) ([]int, error) {
	var members []v1.Member
	for _, id := range c.Nodes {
		members = append(members, member(id))
	}
	r := v1.New(members, v1.Config{Hasher: hasherOf(c), PartitionCount: c.Partitions, ReplicationFactor: c.Points, Load: c.Load})
	return askPartitions(c, keys, r.LocateKey, r.GetClosestN)
}

func askPartitions[M fmt.Stringer](c golden.Case, keys []string, locate func([]byte) M, closest func([]byte, int) ([]M, error)) ([]int, error) {
	return each(keys, func(key string) (int, error) {
		if c.Down == nil {
			return index(c.Nodes, locate([]byte(key)).String())
		}
		members, err := closest([]byte(key), len(c.Down)+1)
		if err != nil {
			return 0, err
		}
		up := slices.IndexFunc(members, func(m M) bool { return !c.Failed(slices.Index(c.Nodes, m.String())) })
		return index(c.Nodes, members[up].String())
	})
}

type member string

func (m member) String() string { return string(m) }

type xxHasher struct{}

func (xxHasher) Sum64(data []byte) uint64 { return xxhash.Sum64(data) }

func hasherOf(c golden.Case) v0.Hasher {
	if c.FNV {
		return golden.FNV{}
	}
	return xxHasher{}
}
