// Command billing is the host of the test in backup_test.go. Each customer renews once, and a payment passes its
// Tx.ID to the provider. The command prints its address.
package main

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"time"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/mysqlstore"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
)

type customer struct {
	Address string
	Renew   time.Time
	Paid    int
}

var (
	subscribe = entity.Method[customer, string]{Kind: "customer", Name: "subscribe"}
	settle    = entity.Method[int, int]{Kind: "customer", Name: "settle"}
	mail      = entity.Method[string, int]{Kind: "customer", Name: "mail"}
	paid      = entity.View[int, int]{Kind: "customer", Name: "paid"}
	charge    = entity.Method[string, int]{Kind: "payment", Name: "charge"}
)

// customers returns a kind in which the message and the alarm of a customer with an address fail with it.
func customers(store entity.Store) entity.Kind[customer] {
	return entity.Kind[customer]{Name: "customer", Store: store, MaxAttempts: 1, Document: func(c *customer) any { return c }, Handlers: []entity.Handler[customer]{
		entity.Handle(subscribe, func(_ context.Context, tx *entity.Tx[customer], c customer) (string, error) {
			*tx.State = c
			if c.Address != "" {
				mail.Send(tx, tx.Key(), c.Address)
				mail.SendAt(tx, tx.Key(), c.Address, time.Now().Add(time.Hour))
			}
			return c.Address, nil
		}),
		entity.Handle(settle, func(_ context.Context, tx *entity.Tx[customer], n int) (int, error) {
			tx.State.Paid += n
			return 0, nil
		}),
		entity.Handle(mail, func(_ context.Context, _ *entity.Tx[customer], address string) (int, error) {
			return 0, errors.New(address)
		}),
		entity.HandleView(paid, func(_ context.Context, c *customer, _ int) (int, error) { return c.Paid, nil }),
		entity.Alarm(func(c *customer) time.Time { return c.Renew }, func(_ context.Context, tx *entity.Tx[customer]) error {
			if tx.State.Address != "" {
				return errors.New(tx.State.Address)
			}
			tx.State.Renew = time.Time{}
			charge.Send(tx, tx.ID(), tx.Key())
			return nil
		}),
	}}
}

func payments(store entity.Store, provider string) entity.Kind[bool] {
	return entity.Kind[bool]{Name: "payment", Store: store, Handlers: []entity.Handler[bool]{
		entity.Handle(charge, func(_ context.Context, tx *entity.Tx[bool], customer string) (int, error) {
			resp, err := http.Post(provider+"?customer="+customer+"&key="+tx.ID(), "", nil)
			if err != nil {
				return 0, err
			}
			resp.Body.Close()
			if resp.StatusCode != http.StatusOK {
				return 0, entity.RetryAfter(time.Second)
			}
			settle.Send(tx, customer, 1)
			return 0, nil
		}),
	}}
}

func main() {
	id := flag.String("id", "", "node ID")
	join := flag.String("join", "", "seed address")
	driver := flag.String("driver", "", "pgx or mysql")
	source := flag.String("store", "", "data source name")
	provider := flag.String("provider", "", "URL of the payment provider")
	flag.Parse()
	ctx := context.Background()

	db, err := sql.Open(*driver, *source)
	check(err)
	db.SetMaxIdleConns(8)
	var store entity.Store
	if *driver == "pgx" {
		store, err = pgstore.NewTx(ctx, db, pgstore.Config{})
	} else {
		store, err = mysqlstore.New(ctx, db, mysqlstore.Config{})
	}
	check(err)
	node, err := membership.Start(ctx, membership.Config{ID: *id, Addr: "127.0.0.1:0", Join: []string{*join}, Insecure: true, Logger: slog.Default()})
	check(err)
	_, err = customers(store).Start(ctx, node)
	check(err)
	_, err = payments(store, *provider).Start(ctx, node)
	check(err)
	fmt.Println(node.Addr())
	<-node.Kernel().Done()
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
