package sqlitestore_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	"github.com/clusterluck/clusterluck/membership/service"
)

// This program prints a greater count each time that it runs. It needs a driver, such as
//
//	import _ "modernc.org/sqlite"
func ExampleNew() {
	ctx := context.Background()
	db, err := sql.Open("sqlite", "entities.db")
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	store := service.NewStore(func(ctx context.Context) (entity.Store, error) {
		return sqlitestore.New(ctx, db, sqlitestore.Config{}) // creates its tables
	})

	add := entity.Method[int, int]{Kind: "counter", Name: "add"}
	counters := entity.Kind[int]{Name: "counter", Handlers: []entity.Handler[int]{
		entity.Handle(add, func(_ context.Context, tx *entity.Tx[int], delta int) (int, error) {
			*tx.State += delta
			return *tx.State, nil
		}),
	}}
	app, err := service.Start(ctx, store, service.Config{
		Kinds: []service.Kind{service.HostWithStore(counters, store)},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer app.Close()
	fmt.Println(add.Call(ctx, app.Node(), "runs", 1))
}
