package entity_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// startCounters starts a standalone host of counters, and returns its Admin.
func startCounters(ctx context.Context) (_ entity.Admin, stop func() error) {
	node, err := membership.Start(ctx, membership.Config{ID: "a", Addr: "127.0.0.1:0", Cookie: "the cookie of an example cluster"})
	if err != nil {
		log.Fatal(err)
	}
	read := entity.View[struct{}, int]{Kind: "counter", Name: "read"}
	_, err = entity.Start(ctx, node, entity.Kind[int]{Name: "counter", Handlers: []entity.Handler[int]{
		entity.HandleView(read, func(_ context.Context, n *int, _ struct{}) (int, error) { return *n, nil }),
	}})
	if err != nil {
		log.Fatal(err)
	}
	return entity.Admin{Kernel: node.Kernel(), Node: node.ID()}, node.Close
}

func ExampleAdmin_Set() {
	ctx := context.Background()
	admin, stop := startCounters(ctx)
	defer stop()

	fmt.Println(admin.Set(ctx, "counter", "visits", 7))
	err := admin.Set(ctx, "counter", "visits", entity.JSON(`"seven"`))
	fmt.Println(errors.Is(err, entity.ErrBadState))
	fmt.Println(admin.Delete(ctx, "counter", "visits"))
	// Output:
	// <nil>
	// true
	// true <nil>
}

func ExampleAdmin_Import() {
	ctx := context.Background()
	admin, stop := startCounters(ctx)
	defer stop()
	if err := admin.Set(ctx, "counter", "visits", 7); err != nil {
		log.Fatal(err)
	}

	// The State of an Entry from Admin.Scan can be passed as entity.CBOR.
	items := []entity.Item[any]{{Key: "visits", State: 1}, {Key: "orders", State: entity.CBOR{0x02}}}
	results, err := admin.Import(ctx, "counter", items, entity.ImportOptions{})
	if err != nil {
		log.Fatal(err)
	}
	for i, r := range results {
		fmt.Println(items[i].Key, "written:", r.Written, "kept:", errors.Is(r.Err, entity.ErrExists))
	}
	// Output:
	// visits written: false kept: true
	// orders written: true kept: false
}
