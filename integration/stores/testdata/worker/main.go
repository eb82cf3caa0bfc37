// Command worker is one process of the test in reads_postgres_test.go. That builds it with this checkout
// and with a release, so it must keep to the released API.
//
// It hosts the kind "report", and starts a job on the key "sales". The job commits its first step. Its second
// step prints the node's address, and does not end.
package main

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"log"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/clusterluck/clusterluck/membership/service"
	_ "github.com/jackc/pgx/v5/stdlib"
)

var step = entity.Method[int, struct{}]{Kind: "report", Name: "step"}

var reports = entity.Kind[int]{Name: "report", Timeout: time.Hour, Handlers: []entity.Handler[int]{
	entity.Handle(step, func(ctx context.Context, tx *entity.Tx[int], n int) (struct{}, error) {
		*tx.State = n
		if n == 1 {
			step.Send(tx, tx.Key(), 2)
			return struct{}{}, nil
		}
		fmt.Println(entity.NodeOf(ctx).Addr())
		<-ctx.Done()
		return struct{}{}, ctx.Err()
	}),
}}

func main() {
	id := flag.String("id", "", "node ID in memory mode")
	join := flag.String("join", "", "seed address in memory mode")
	url := flag.String("store", "", "PostgreSQL URL; the default is memory mode")
	table := flag.String("table", "", "pgstore.Config.Table")
	noNetwork := flag.Bool("no-network", false, "service.Config.NoNetwork")
	flag.Parse()

	ctx := context.Background()
	var node *membership.Cluster
	if *url == "" {
		node = startInMemory(ctx, *id, *join)
	} else {
		node = startReplica(ctx, *url, *table, *noNetwork)
	}
	_, err := step.Call(ctx, node, "sales", 1)
	check(err)
	<-node.Kernel().Done()
}

func startInMemory(ctx context.Context, id, seed string) *membership.Cluster {
	node, err := membership.Start(ctx, membership.Config{ID: id, Addr: "127.0.0.1:0", Join: []string{seed}, Insecure: true})
	check(err)
	_, err = entity.Start(ctx, node, reports)
	check(err)
	return node
}

func startReplica(ctx context.Context, url, table string, noNetwork bool) *membership.Cluster {
	db, err := sql.Open("pgx", url)
	check(err)
	store := service.NewStore(func(ctx context.Context) (entity.Store, error) {
		return pgstore.NewTx(ctx, db, pgstore.Config{Table: table})
	})
	app, err := service.Start(ctx, store, service.Config{
		Kinds:     []service.Kind{service.HostWithStore(reports, store)},
		Node:      membership.Config{Addr: "127.0.0.1:0"},
		NoNetwork: noNetwork,
	})
	check(err)
	return app.Node()
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
