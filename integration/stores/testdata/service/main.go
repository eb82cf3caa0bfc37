// Command service is one process of the tests in outages_postgres_test.go. It hosts the kind "ledger"
// with methods on PostgreSQL, and prints its address as soon as it listens.
package main

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"log"
	"log/slog"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/observe"
	_ "github.com/jackc/pgx/v5/stdlib"
)

var ledger = entity.Kind[[]int]{Name: "ledger", Handlers: []entity.Handler[[]int]{
	entity.Handle(entity.Method[int, struct{}]{Kind: "ledger", Name: "append"}, func(_ context.Context, tx *entity.Tx[[]int], n int) (struct{}, error) {
		*tx.State = append(*tx.State, n)
		return struct{}{}, nil
	}),
	entity.HandleView(entity.View[struct{}, []int]{Kind: "ledger", Name: "read"}, func(_ context.Context, entries *[]int, _ struct{}) ([]int, error) {
		return *entries, nil
	}),
}}

func main() {
	id := flag.String("id", "", "node ID")
	join := flag.String("join", "", "seed address")
	url := flag.String("store", "", "PostgreSQL URL")
	web := flag.String("http", "", "HTTP address")
	flag.Parse()

	db, err := sql.Open("pgx", *url)
	if err != nil {
		log.Fatal(err)
	}
	db.SetMaxIdleConns(16)
	store := service.NewStore(func(ctx context.Context) (entity.Store, error) { return pgstore.NewTx(ctx, db, pgstore.Config{}) })
	log.Fatal(service.Run(context.Background(), service.Config{
		Node:     membership.Config{ID: *id, Addr: "127.0.0.1:0", Join: []string{*join}, Insecure: true, Logger: slog.Default()},
		Kinds:    []service.Kind{service.HostWithStore(ledger, store)},
		HTTP:     *web,
		Metrics:  observe.Handler,
		OnListen: func(node *membership.Cluster, _ string) { fmt.Println(node.Addr()) },
	}))
}
