package pages_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"net"
	"os"
	"path/filepath"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	"github.com/clusterluck/clusterluck/membership/service"
	_ "modernc.org/sqlite"
)

// This example keeps a counter at its key's owner.
func Example_counter() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "counter")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	db, err := sql.Open("sqlite", filepath.Join(dir, "counters.db"))
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	store := service.NewStore(func(ctx context.Context) (entity.Store, error) {
		return sqlitestore.New(ctx, db, sqlitestore.Config{})
	})

	add := entity.Method[int, int]{Kind: "counter", Name: "add"}
	counters := entity.Kind[int]{Name: "counter", Handlers: []entity.Handler[int]{
		entity.Handle(add, func(_ context.Context, tx *entity.Tx[int], n int) (int, error) {
			*tx.State += n // needs no lock: one call runs at a time
			return *tx.State, nil
		}),
	}}
	app, err := service.Start(ctx, store, service.Config{Kinds: []service.Kind{service.HostWithStore(counters, store)}})
	if err != nil {
		log.Fatal(err)
	}
	defer app.Close()
	total, err := add.Call(ctx, app.Node(), "user:42", 1) // on any instance

	host, _, _ := net.SplitHostPort(app.Node().Addr())
	fmt.Println(total, err, host)
	// Output: 1 <nil> 127.0.0.1
}
