package hashring_test

import (
	"fmt"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/zeebo/xxh3"
)

// The algorithms share the Placement interface, so a program can switch between them.
func ExamplePlacement() {
	nodes := []hashring.Node{{ID: "ams-1"}, {ID: "ams-2"}, {ID: "fra-1", Weight: 2}}
	rendezvous, err := hashring.NewRendezvous(nodes)
	if err != nil {
		panic(err)
	}
	maglev, err := hashring.NewMaglev(nodes, 0)
	if err != nil {
		panic(err)
	}

	hash := xxh3.HashString("user:42")
	for _, p := range []hashring.Placement{rendezvous, maglev} {
		fmt.Printf("%T: %s\n", p, nodes[p.Locate(hash)].ID)
	}
	// Output:
	// *hashring.Rendezvous: ams-2
	// *hashring.Maglev: ams-2
}

// Any node of an Anchor can be removed and restored. Only that node's keys move.
func ExampleAnchor() {
	anchor, err := hashring.NewAnchor(100, 4)
	if err != nil {
		panic(err)
	}
	hash := xxh3.HashString("user:42")
	owner := anchor.Locate(hash)
	fmt.Println(owner)

	if err := anchor.Remove(owner); err != nil {
		panic(err)
	}
	fmt.Println(anchor.Locate(hash))

	back, err := anchor.Add() // the last that left is the first to return
	if err != nil {
		panic(err)
	}
	fmt.Println(back, anchor.Locate(hash))
	// Output:
	// 1
	// 2
	// 1 1
}

// Jump suits numbered shards that are never removed. Growing from 8 to 9 shards moves a
// ninth of the keys, all to the new shard.
func ExampleJump() {
	small, err := hashring.NewJump(8)
	if err != nil {
		panic(err)
	}
	large, err := hashring.NewJump(9)
	if err != nil {
		panic(err)
	}

	moved := 0
	for i := range 9000 {
		key := fmt.Sprintf("user:%d", i)
		from, _ := small.Owner(key)
		to, _ := large.Owner(key)
		if from != to {
			moved++
		}
	}
	fmt.Println(moved, "of 9000 keys moved")
	// Output:
	// 992 of 9000 keys moved
}

// AppendOwners returns a key's replicas in failover order.
func ExampleRendezvous() {
	nodes := hashring.NodesOf("ams-1", "fra-1", "nyc-1")
	rendezvous, err := hashring.NewRendezvous(nodes)
	if err != nil {
		panic(err)
	}
	for _, id := range rendezvous.AppendOwners(nil, "user:42", 2) {
		fmt.Println(id)
	}
	// Output:
	// fra-1
	// ams-1
}

// A load balancer picks a backend from the hash of a connection's addresses.
func ExampleMaglev() {
	backends := hashring.NodesOf("web-1", "web-2", "web-3")
	maglev, err := hashring.NewMaglev(backends, 0) // the default table size
	if err != nil {
		panic(err)
	}
	fmt.Println(maglev.Owner("192.0.2.7:51234 198.51.100.1:443"))
	// Output:
	// web-2 true
}

// MultiProbe balances the keys with only one point for each node.
func ExampleMultiProbe() {
	nodes := hashring.NodesOf("ams-1", "fra-1", "nyc-1")
	multiProbe, err := hashring.NewMultiProbe(nodes, 0) // the default number of probes
	if err != nil {
		panic(err)
	}
	keys := map[string]int{}
	for i := range 3000 {
		owner, _ := multiProbe.Owner(fmt.Sprint("user:", i))
		keys[owner]++
	}
	fmt.Println(keys)
	// Output:
	// map[ams-1:1015 fra-1:1015 nyc-1:970]
}
