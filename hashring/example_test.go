package hashring_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"log"

	"github.com/clusterluck/clusterluck/hashring"
)

// This example creates a ring, looks up a key and its replicas, and changes the nodes.
func Example() {
	ring, err := hashring.FromIDs("ams-1", "fra-1", "nyc-1")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(ring.Owner("user:42"))
	fmt.Println(ring.AppendZoneOwners(nil, "user:42", 2))

	if err := ring.Add(hashring.Node{ID: "sfo-1"}); err != nil {
		log.Fatal(err)
	}
	ring.Remove("ams-1")
	fmt.Println(ring.Owner("user:42"))
	// Output:
	// ams-1 true
	// [ams-1 fra-1]
	// sfo-1 true
}

// A node of weight 3 owns about three times as many keys as a node of weight 1.
func ExampleRing() {
	ring, err := hashring.New(hashring.Options{}, hashring.Node{ID: "small"}, hashring.Node{ID: "large", Weight: 3})
	if err != nil {
		log.Fatal(err)
	}
	keys := make(map[string]int)
	for i := range 1000 {
		owner, _ := ring.Owner(fmt.Sprint("user:", i))
		keys[owner]++
	}
	fmt.Println(keys)
	// Output:
	// map[large:766 small:234]
}

// A snapshot keeps its answers while the ring changes.
func ExampleSnapshot() {
	ring, err := hashring.FromIDs("ams-1", "fra-1", "nyc-1")
	if err != nil {
		log.Fatal(err)
	}
	before := ring.Snapshot()
	ring.Remove("ams-1")
	fmt.Println(before.Owner("user:42"))
	fmt.Println(ring.Owner("user:42"))
	// Output:
	// ams-1 true
	// fra-1 true
}

// With four replicas in two zones, each zone gets two.
func ExampleRing_AppendBalancedOwners() {
	var ring hashring.Ring
	for _, zone := range []string{"ams", "fra"} {
		for i := range 3 {
			if err := ring.Add(hashring.Node{ID: fmt.Sprint(zone, "-", i+1), Zone: zone}); err != nil {
				log.Fatal(err)
			}
		}
	}
	fmt.Println(ring.AppendBalancedOwners(nil, "user:42", 4))
	// Output:
	// [ams-3 fra-3 ams-1 fra-1]
}

func ExampleFromIDs() {
	ring, err := hashring.FromIDs("ams-1", "fra-1", "nyc-1")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(ring.Owner("user:42"))
	// Output: ams-1 true
}

func ExampleRing_AppendOwnerBatch() {
	ring, err := hashring.FromIDs("ams-1", "fra-1", "nyc-1")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(ring.AppendOwnerBatch(nil, []string{"user:1", "user:2", "user:3"}))
	// Output: [nyc-1 fra-1 ams-1]
}

// Replace applies a list from service discovery. Repeating a list changes nothing.
func ExampleRing_Replace() {
	var ring hashring.Ring
	for _, ids := range [][]string{{"ams-1", "fra-1"}, {"fra-1", "ams-1"}, {"fra-1", "nyc-1"}} {
		before := ring.Snapshot()
		if err := ring.Replace(hashring.NodesOf(ids...)...); err != nil {
			log.Fatal(err)
		}
		fmt.Println(ids, "changed:", ring.Snapshot() != before)
	}
	// Output:
	// [ams-1 fra-1] changed: true
	// [fra-1 ams-1] changed: false
	// [fra-1 nyc-1] changed: true
}

// A key fails over while its owner is unhealthy. Acquire fails only if no node is healthy.
func ExampleBounded_SetHealthy() {
	ring, err := hashring.FromIDs("ams-1", "fra-1")
	if err != nil {
		log.Fatal(err)
	}
	bounded, err := hashring.NewBounded(ring, 1.25)
	if err != nil {
		log.Fatal(err)
	}
	request := func() {
		lease, ok := bounded.Acquire("user:42")
		defer lease.Release()
		fmt.Printf("%q %v\n", lease.Node, ok)
	}
	bounded.SetHealthy("ams-1", false)
	request()
	bounded.SetHealthy("fra-1", false)
	request()
	bounded.SetHealthy("ams-1", true)
	request()
	// Output:
	// "fra-1" true
	// "" false
	// "ams-1" true
}

// Nodes yields the nodes sorted by ID. The default weight is 1.
func ExampleRing_Nodes() {
	ring, err := hashring.New(hashring.Options{}, hashring.Node{ID: "fra-1", Zone: "fra"}, hashring.Node{ID: "ams-1", Zone: "ams", Weight: 2})
	if err != nil {
		log.Fatal(err)
	}
	for node := range ring.Nodes() {
		fmt.Println(node.ID, node.Weight, node.Zone)
	}
	// Output:
	// ams-1 2 ams
	// fra-1 1 fra
}

// Update is atomic. Here the last change fails, so none of the changes is applied.
func ExampleRing_Update() {
	ring, err := hashring.New(hashring.Options{}, hashring.Node{ID: "old"}, hashring.Node{ID: "small"})
	if err != nil {
		log.Fatal(err)
	}

	err = ring.Update(func(tx *hashring.Tx) error {
		tx.Remove("old")
		if err := tx.SetWeight("small", 4); err != nil {
			return err
		}
		return tx.Add(hashring.Node{ID: "small"})
	})
	fmt.Println(err, errors.Is(err, hashring.ErrDuplicate))
	fmt.Println(ring.Has("old"))
	// Output:
	// hashring: node "small" is already in the ring: duplicate id true
	// true
}

// AppendOwners lists a key's nodes in the order of the circle, so the second becomes the owner
// when the first is removed. It ignores zones; choose replicas with AppendZoneOwners.
func ExampleRing_AppendOwners() {
	ring, err := hashring.New(hashring.Options{}, hashring.Node{ID: "ams-1"}, hashring.Node{ID: "fra-1"}, hashring.Node{ID: "nyc-1"})
	if err != nil {
		log.Fatal(err)
	}

	owners := ring.AppendOwners(nil, "user:42", 2)
	fmt.Println(owners)
	ring.Remove(owners[0])
	fmt.Println(ring.Owner("user:42"))
	// Output:
	// [ams-1 fra-1]
	// fra-1 true
}

// Placing replicas in different zones lets a key survive the loss of a zone.
func ExampleRing_AppendZoneOwners() {
	ring, err := hashring.New(hashring.Options{},
		hashring.Node{ID: "ams-1", Zone: "ams"}, hashring.Node{ID: "ams-2", Zone: "ams"},
		hashring.Node{ID: "ams-3", Zone: "ams"}, hashring.Node{ID: "fra-1", Zone: "fra"})
	if err != nil {
		log.Fatal(err)
	}

	fmt.Println(ring.AppendOwners(nil, "user:4", 2))
	fmt.Println(ring.AppendZoneOwners(nil, "user:4", 2))
	fmt.Println(len(ring.AppendZoneOwners(nil, "user:4", 3)), "copies in 2 zones")
	// Output:
	// [ams-1 ams-3]
	// [ams-1 fra-1]
	// 3 copies in 2 zones
}

// Diff previews how many keys a planned change would move, and between which nodes.
func ExampleDiff() {
	ring, err := hashring.New(hashring.Options{}, hashring.Node{ID: "a"}, hashring.Node{ID: "b"}, hashring.Node{ID: "c"})
	if err != nil {
		log.Fatal(err)
	}
	planned := ring.Clone()
	if err := planned.Add(hashring.Node{ID: "d"}); err != nil {
		log.Fatal(err)
	}

	delta, err := hashring.Diff(ring.Snapshot(), planned.Snapshot())
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("moves %.1f %% of the keys, exact: %v\n", 100*delta.Moved, delta.Exact)
	for _, flow := range delta.Flows {
		fmt.Printf("%s -> %s %.1f %%\n", flow.From, flow.To, 100*flow.Fraction)
	}
	// Output:
	// moves 23.3 % of the keys, exact: true
	// a -> d 8.1 %
	// c -> d 7.8 %
	// b -> d 7.3 %
}

// Ownership computes each node's exact share of the key space, without sampling keys.
func ExampleRing_Ownership() {
	ring, err := hashring.New(hashring.Options{}, hashring.Node{ID: "large", Weight: 3}, hashring.Node{ID: "small", Weight: 1})
	if err != nil {
		log.Fatal(err)
	}

	for _, share := range ring.Ownership() {
		fmt.Printf("%s %.1f %%\n", share.ID, 100*share.Fraction)
	}
	// Output:
	// large 75.5 %
	// small 24.5 %
}

// Requests for a hot key overflow to the next node whenever the owner is at capacity.
func ExampleNewBounded() {
	ring, err := hashring.New(hashring.Options{}, hashring.Node{ID: "a"}, hashring.Node{ID: "b"}, hashring.Node{ID: "c"})
	if err != nil {
		log.Fatal(err)
	}
	bounded, err := hashring.NewBounded(ring, 1.25)
	if err != nil {
		log.Fatal(err)
	}

	var nodes []string
	var leases []hashring.Lease
	for range 6 {
		lease, ok := bounded.Acquire("popular")
		if !ok {
			log.Fatal("the ring is empty")
		}
		nodes, leases = append(nodes, lease.Node), append(leases, lease)
	}
	fmt.Println(nodes)
	for _, lease := range leases {
		lease.Release()
	}
	fmt.Println(bounded.Total())
	// Output:
	// [b c b c b c]
	// 0
}

// A decoded ring is equal to the one that was encoded. The encoding includes a
// fingerprint, so Decode detects corruption.
func ExampleDecode() {
	sent, err := hashring.New(hashring.Options{Probes: 2}, hashring.Node{ID: "a", Weight: 2}, hashring.Node{ID: "b", Meta: "10.0.0.2:7022"})
	if err != nil {
		log.Fatal(err)
	}
	data, err := sent.MarshalBinary()
	if err != nil {
		log.Fatal(err)
	}

	got, err := hashring.Decode(data, hashring.Limits{Nodes: 1000})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(len(data), "bytes,", got.Points(), "points, equal:", got.Equal(sent))

	data[len(data)-1]++
	_, err = hashring.Decode(data, hashring.Limits{Nodes: 1000})
	fmt.Println(errors.Is(err, hashring.ErrFingerprint))
	// Output:
	// 49 bytes, 480 points, equal: true
	// true
}

// A Ring works with encoding/json, so it can be a field of a configuration struct.
func ExampleRing_UnmarshalJSON() {
	ring, err := hashring.New(hashring.Options{}, hashring.Node{ID: "a"}, hashring.Node{ID: "b", Weight: 2, Zone: "rack-7"})
	if err != nil {
		log.Fatal(err)
	}
	data, err := json.MarshalIndent(ring, "", "  ")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", data)

	var read hashring.Ring
	if err := json.Unmarshal(data, &read); err != nil {
		log.Fatal(err)
	}
	fmt.Println(read.Equal(ring))
	// Output:
	// {
	//   "version": 1,
	//   "layout": "v1",
	//   "points": 160,
	//   "probes": 1,
	//   "fingerprint": "21e322288fbf725577fe1d143668fd77",
	//   "nodes": [
	//     {
	//       "id": "a",
	//       "weight": 1
	//     },
	//     {
	//       "id": "b",
	//       "weight": 2,
	//       "zone": "rack-7"
	//     }
	//   ]
	// }
	// true
}
