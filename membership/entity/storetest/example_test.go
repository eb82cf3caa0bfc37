package storetest_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport"
)

// In store mode a state outlives its node, even without a drain.
func ExampleMemory() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	add := entity.Method[int, int]{Kind: "counter", Name: "add"}
	counters := entity.Kind[int]{Name: "counter", Store: storetest.NewMemory(), Handlers: []entity.Handler[int]{
		entity.Handle(add, func(_ context.Context, tx *entity.Tx[int], delta int) (int, error) {
			*tx.State += delta
			return *tx.State, nil
		}),
	}}

	for _, id := range []string{"first", "second"} {
		node, err := membership.Start(ctx, membership.Config{ID: id, Addr: "127.0.0.1:0", Cookie: transport.NewCookie()})
		if err != nil {
			log.Fatal(err)
		}
		if _, err := entity.Start(ctx, node, counters); err != nil {
			log.Fatal(err)
		}
		fmt.Println(add.Call(ctx, node, "visits", 1))
		node.Close()
	}
	// Output:
	// 1 <nil>
	// 2 <nil>
}
