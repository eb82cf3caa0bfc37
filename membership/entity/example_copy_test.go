package entity_test

import (
	"context"
	"fmt"
	"log"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

func ExampleCopyStore() {
	ctx := context.Background()

	// In a real move, these come from sqlitestore.New and pgstore.NewTx, and all hosts have stopped.
	from, to := storetest.NewMemory(), storetest.NewMemory()
	if _, err := from.Swap(ctx, "counter", "visits", 0, []byte{7}); err != nil {
		log.Fatal(err)
	}

	copied, err := entity.CopyStore(ctx, entity.CopyConfig{From: from, To: to})
	if err != nil {
		log.Fatal(err) // the hosts refuse the destination until a further call has succeeded
	}
	fmt.Println(copied)
	// Output: 1 state, 0 deleted keys, 0 messages, 0 alarms
}
