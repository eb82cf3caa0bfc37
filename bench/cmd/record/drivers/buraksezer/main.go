// Buraksezer asks buraksezer/consistent where it places keys. It reads a golden.Case and a list of
// keys as JSON, and writes the list of owners. It is a program of its own, so that record can
// build it with several versions of the module.
package main

import (
	"encoding/json"
	"errors"
	"log"
	"os"
	"slices"

	"github.com/buraksezer/consistent"
	"github.com/cespare/xxhash/v2"

	"github.com/clusterluck/clusterluck/internal/golden"
)

func main() {
	var c golden.Case
	var keys []string
	in := json.NewDecoder(os.Stdin)
	if err := errors.Join(in.Decode(&c), in.Decode(&keys)); err != nil {
		log.Fatal(err)
	}
	config := consistent.Config{Hasher: xxHasher{}, PartitionCount: c.Partitions, ReplicationFactor: c.Points, Load: c.Load}
	if c.FNV {
		config.Hasher = golden.FNV{}
	}
	var members []consistent.Member
	for _, id := range c.Nodes {
		members = append(members, member(id))
	}
	ring := consistent.New(members, config)
	up := func(m consistent.Member) bool { return !c.Failed(slices.Index(members, m)) }

	var owners []int
	for _, key := range keys {
		owner := ring.LocateKey([]byte(key))
		if c.Down != nil {
			closest, err := ring.GetClosestN([]byte(key), len(c.Down)+1)
			if err != nil {
				log.Fatal(err)
			}
			owner = closest[slices.IndexFunc(closest, up)]
		}
		owners = append(owners, slices.Index(members, owner))
	}
	if err := json.NewEncoder(os.Stdout).Encode(owners); err != nil {
		log.Fatal(err)
	}
}

type member string

func (m member) String() string { return string(m) }

type xxHasher struct{}

func (xxHasher) Sum64(data []byte) uint64 { return xxhash.Sum64(data) }
