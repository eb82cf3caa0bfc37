package ring

import (
	"fmt"

	"github.com/golang/groupcache/consistenthash"
	"github.com/redis/go-redis/v9"
	"stathat.com/c/consistent"

	"github.com/clusterluck/clusterluck/bench/internal/keys"
	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/hashring/compat"
)

// An original is the Go library that defines a scheme of package compat, with its
// default settings. gRPC is absent: its ring is reachable only through a picker,
// whose time would include reading the request's metadata.
type original struct {
	name   string
	scheme compat.Scheme
	// speedup is the goal from 100 nodes. Below that, the goal is 1.
	speedup float64
	// build returns a loop that sums the last byte of each key's owner.
	build func(nodes []string) func(keys []string) int
}

// schemes compares each scheme with its original.
func (b *bench) schemes() (ws []report.Work) {
	for _, o := range []original{
		{"groupcache", compat.Groupcache, 2, groupcacheOwners},
		{"stathat", compat.Stathat, 2, stathatOwners},
		{"go-redis", compat.GoRedis, 1, goRedisOwners},
	} {
		ws = append(ws, b.scheme(o, 10, 1), b.scheme(o, 100, o.speedup), b.scheme(o, 1000, o.speedup))
	}
	return ws
}

func (b *bench) scheme(o original, n int, times float64) report.Work {
	name := fmt.Sprintf("compat %v, %s nodes", o.scheme, size(n))
	run := func() ([]report.Row, error) {
		ids, nodes := keys.Nodes(n), make([]hashring.Node, n)
		for i, id := range ids {
			nodes[i].ID = id
		}
		t, err := compat.New(compat.Options{Scheme: o.scheme}, nodes...)
		if err != nil {
			return nil, err
		}
		ours, theirs := tableOwners(t), o.build(ids)
		for i := range 1000 {
			if key := b.keys()[i : i+1]; ours(key) != theirs(key) {
				return nil, fmt.Errorf("%s: the owners of key %q differ", name, key[0])
			}
		}
		both := measure.Lookups(b.lookups(), b.keys(), []measure.Contender{{Name: "compat", Run: ours}, {Name: o.name, Run: theirs}})
		row := report.NewRow(name, "ns")
		row.Add("ours", "", both[0])
		row.Add("original", "", both[1])
		row.Against(times, both[0], both[1:])
		return []report.Row{row}, nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{fmt.Sprintf("rival/ours >= %gx", times)}}
}

func tableOwners(t *compat.Table) func([]string) int {
	return func(keys []string) (sum int) {
		for _, key := range keys {
			id, _ := t.Owner(key)
			sum += lastByte(id)
		}
		return sum
	}
}

func groupcacheOwners(nodes []string) func([]string) int {
	m := consistenthash.New(50, nil)
	m.Add(nodes...)
	return func(keys []string) (sum int) {
		for _, key := range keys {
			sum += lastByte(m.Get(key))
		}
		return sum
	}
}

func stathatOwners(nodes []string) func([]string) int {
	c := consistent.New()
	c.Set(nodes)
	return func(keys []string) (sum int) {
		for _, key := range keys {
			id, _ := c.Get(key)
			sum += lastByte(id)
		}
		return sum
	}
}

func goRedisOwners(nodes []string) func([]string) int {
	// NewRing fills in the default hash. Without addresses, it connects to nothing.
	ring := redis.NewRing(&redis.RingOptions{})
	defer ring.Close()
	h := ring.Options().NewConsistentHash(nodes)
	return func(keys []string) (sum int) {
		for _, key := range keys {
			sum += lastByte(h.Get(compat.HashTag(key))) // the client strips the tag, as Owner does
		}
		return sum
	}
}

func lastByte(id string) int { return int(id[len(id)-1]) }
