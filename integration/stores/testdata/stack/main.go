// Command stack is the web process or the worker of docs/entities/split-web-and-worker.md, for the test in
// stack_postgres_test.go. Its job has one attempt, and reads the account.
package main

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"log"
	"os/signal"
	"syscall"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/clusterluck/clusterluck/membership/service"
	_ "github.com/jackc/pgx/v5/stdlib"
)

var (
	openAccount = entity.Method[string, struct{}]{Kind: "account", Name: "open"}
	readPlan    = entity.View[struct{}, string]{Kind: "account", Name: "plan"}
	sendMail    = entity.Method[struct{}, string]{Kind: "mail", Name: "send"}
)

var accounts = entity.Kind[string]{Name: "account", Handlers: []entity.Handler[string]{
	entity.Handle(openAccount, func(_ context.Context, tx *entity.Tx[string], plan string) (struct{}, error) {
		*tx.State = plan
		sendMail.Send(tx, tx.Key(), struct{}{})
		return struct{}{}, nil
	}),
	entity.HandleView(readPlan, func(_ context.Context, plan *string, _ struct{}) (string, error) { return *plan, nil }),
}}

var mail = entity.Kind[int]{Name: "mail", MaxAttempts: 1, Handlers: []entity.Handler[int]{
	entity.Handle(sendMail, func(ctx context.Context, tx *entity.Tx[int], _ struct{}) (string, error) {
		fmt.Println("sending", tx.Key())
		time.Sleep(3 * time.Second)
		*tx.State++
		return readPlan.Call(ctx, tx.Node(), tx.Key(), struct{}{})
	}),
}}

func main() {
	url := flag.String("store", "", "PostgreSQL URL")
	table := flag.String("table", "", "pgstore.Config.Table")
	worker := flag.Bool("worker", false, "run the worker instead of the web process")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	db, err := sql.Open("pgx", *url)
	check(err)
	store := service.NewStore(func(ctx context.Context) (entity.Store, error) {
		return pgstore.NewTx(ctx, db, pgstore.Config{Table: *table})
	})
	node := membership.Config{Addr: "127.0.0.1:0"}

	if *worker {
		check(service.Run(ctx, service.Config{
			Store: store, Node: node, Kinds: []service.Kind{service.HostWithStore(mail, store)},
			HTTP: "127.0.0.1:0", ShutdownDelay: 5 * time.Second, // the default for an address other than loopback
		}))
		return
	}
	app, err := service.Start(ctx, store, service.Config{Node: node, Kinds: []service.Kind{service.HostWithStore(accounts, store)}})
	check(err)
	<-ctx.Done()
	check(app.Close())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
