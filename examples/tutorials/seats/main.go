// Command seats is a durable service that holds seats for a limited time.
package main

import (
	"context"
	"database/sql"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	"github.com/clusterluck/clusterluck/membership/service"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "modernc.org/sqlite"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	config, err := service.FromEnv()
	if err != nil {
		log.Fatal(err)
	}
	store, err := newStore(os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	config.Kinds = []service.Kind{service.HostWithStore(seats, store)}
	config.Handler = routes
	if err := service.Run(ctx, config); err != nil {
		log.Fatal(err)
	}
}

// newStore returns the store in the PostgreSQL database at url, or in the SQLite file
// seats.db if url is empty. The service opens the store, and waits if the database is down.
func newStore(url string) (*service.Store, error) {
	if url == "" {
		db, err := sql.Open("sqlite", "seats.db")
		if err != nil {
			return nil, err
		}
		return service.NewStore(func(ctx context.Context) (entity.Store, error) {
			return sqlitestore.New(ctx, db, sqlitestore.Config{})
		}), nil
	}
	db, err := sql.Open("pgx", url)
	if err != nil {
		return nil, err
	}
	db.SetMaxIdleConns(16) // the number of connections that the store uses
	return service.NewStore(func(ctx context.Context) (entity.Store, error) {
		return pgstore.NewTx(ctx, db, pgstore.Config{})
	}), nil
}
