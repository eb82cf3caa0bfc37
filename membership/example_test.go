package membership_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
)

// This example runs two nodes, which would normally be separate processes. The second
// joins through the first and then shuts down. It stays in the ring and keeps its keys,
// because it did not call Leave.
func Example() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cookie := transport.NewCookie() // the same for all nodes; keep it in a file
	ada, err := membership.Start(ctx, membership.Config{ID: "ada", Addr: "127.0.0.1:0", Cookie: cookie})
	if err != nil {
		log.Fatal(err)
	}
	defer ada.Close()
	bob, err := membership.Start(ctx, membership.Config{
		ID: "bob", Addr: "127.0.0.1:0", Cookie: cookie, Join: []string{ada.Addr()},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer bob.Close()
	if err := bob.WaitConverged(ctx); err != nil {
		log.Fatal(err)
	}
	for _, m := range ada.Members() {
		fmt.Println(m.ID, "is", m.Status)
	}

	events := ada.Events(ctx) // from now on
	bob.Close()
	for e := range events {
		if e.Kind == membership.Stopped {
			break
		}
	}
	m, _ := ada.Member("bob")
	fmt.Println(m.ID, "is", m.Status, "and has its place:", ada.Ring().Has("bob"))
	// Output:
	// ada is alive
	// bob is alive
	// bob is stopped and has its place: true
}

// This example follows the ring while a second node joins. A program that stores data by
// key would pass before and after to hashring.Diff, and hand over the keys that moved.
func ExampleCluster_RingChanges() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cookie := transport.NewCookie()
	ada, err := membership.Start(ctx, membership.Config{ID: "ada", Addr: "127.0.0.1:0", Cookie: cookie})
	if err != nil {
		log.Fatal(err)
	}
	defer ada.Close()
	changes := ada.RingChanges(ctx) // from now on

	bob, err := membership.Start(ctx, membership.Config{
		ID: "bob", Addr: "127.0.0.1:0", Cookie: cookie, Join: []string{ada.Addr()},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer bob.Close()
	for before, after := range changes {
		if after.Has("bob") {
			fmt.Println("from", before.Len(), "member to", after.Len())
			break
		}
	}
	// Output: from 1 member to 2
}
