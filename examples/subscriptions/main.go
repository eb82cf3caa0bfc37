// Command subscriptions is a billing service whose entities work with its own SQL tables:
//
//   - A sign-up inserts a customer and enqueues a message, in one transaction (database.go).
//   - The admin page joins the customers with the subscriptions' documents (dialect.go).
//   - A form that is submitted twice buys one seat, because it has a request ID (routes.go).
//   - Payments stay within the rate limit of a mock provider (payment.go).
//
// Run it on SQLite, PostgreSQL or MySQL, and open http://127.0.0.1:7080/ in a browser:
//
//	go run ./examples/subscriptions
//	go run ./examples/subscriptions -postgres postgres://localhost/billing
//	go run ./examples/subscriptions -mysql 'app:secret@tcp(localhost)/billing'
//
// The page has no access control. For a second instance, repeat the command with another -http.
package main

import (
	"context"
	"flag"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/service"
)

type options struct {
	sqlite, postgres, mysql string
	period                  time.Duration
}

func main() {
	var o options
	addr := flag.String("http", "127.0.0.1:7080", "`address` of the admin page")
	flag.StringVar(&o.sqlite, "sqlite", "subscriptions.db", "SQLite `file`")
	flag.StringVar(&o.postgres, "postgres", "", "`URL` of a PostgreSQL database to use instead")
	flag.StringVar(&o.mysql, "mysql", "", "`DSN` of a MySQL or MariaDB database to use instead")
	flag.DurationVar(&o.period, "period", time.Minute, "billing period, at least 1s")
	flag.Parse()
	if flag.NArg() > 0 || o.period < time.Second {
		flag.Usage()
		os.Exit(2)
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	log.Printf("the admin page is at http://%s/", *addr)
	if err := run(ctx, service.Config{HTTP: *addr}, o); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, config service.Config, o options) error {
	db, err := newDatabase(o)
	if err != nil {
		return err
	}
	defer db.pool.Close()

	config.Kinds = []service.Kind{
		service.HostWithStore(subscriptions(o.period), db.store),
		service.HostWithStore(payments(newProvider(providerRate)), db.store),
	}
	config.Handler = func(node *membership.Cluster) http.Handler { return routes(node, db) }
	app, err := service.Start(ctx, db.store, config)
	if err != nil {
		return err
	}
	<-ctx.Done()
	return app.Close()
}
