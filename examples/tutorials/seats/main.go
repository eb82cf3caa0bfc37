// Command seats is a durable service that holds seats for a limited time.
package main

import (
	"context"
	"database/sql"
	"log"
	"net/http"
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
	store := newStore(os.Getenv("DATABASE_URL"))
	app, err := service.Start(ctx, store, service.Config{Kinds: []service.Kind{
		service.HostWithStore(seats, store),
	}})
	if err != nil {
		log.Fatal(err)
	}
	defer app.Close()

	server := &http.Server{Addr: "127.0.0.1:" + os.Getenv("PORT"), Handler: routes(app.Node())}
	go func() {
		log.Print(server.ListenAndServe())
		stop()
	}()
	<-ctx.Done()
	stopCtx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	server.Shutdown(stopCtx)
	server.Close() // ends any stream that is still open
}

// newStore returns the store in the PostgreSQL database at url, or in the SQLite file
// seats.db if url is empty. The service opens the store, and waits if the database is down.
func newStore(url string) *service.Store {
	if url == "" {
		db, err := sql.Open("sqlite", "seats.db")
		if err != nil {
			log.Fatal(err)
		}
		return service.NewStore(func(ctx context.Context) (entity.Store, error) {
			return sqlitestore.New(ctx, db, sqlitestore.Config{})
		})
	}
	db, err := sql.Open("pgx", url)
	if err != nil {
		log.Fatal(err)
	}
	db.SetMaxIdleConns(16) // the number of connections that the store uses
	return service.NewStore(func(ctx context.Context) (entity.Store, error) {
		return pgstore.NewTx(ctx, db, pgstore.Config{})
	})
}
