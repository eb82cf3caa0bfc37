// Command rooms serves chat rooms whose history outgrows the limit of one state:
//
//   - A room keeps its latest lines, and moves each full page to an entity of its own (room.go).
//   - The browsers of a room share one watch on each instance (hub.go).
//   - A browser gets the lines as server-sent events, and resumes at any instance (stream.go).
//   - The lobby reads many rooms without activating them (routes.go).
//
// Run it, and open http://127.0.0.1:7080/ in two browsers:
//
//	go run ./examples/rooms
//
// The pages have no access control. For a second instance, repeat the command with another -http.
// With CLUSTERLUCK_NO_NETWORK=true, the instances share only the database.
package main

import (
	"context"
	"database/sql"
	"flag"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	"github.com/clusterluck/clusterluck/membership/service"
	_ "modernc.org/sqlite"
)

func main() {
	addr := flag.String("http", "127.0.0.1:7080", "`address` of the pages")
	file := flag.String("sqlite", "rooms.db", "SQLite `file`")
	flag.Parse()
	if flag.NArg() > 0 {
		flag.Usage()
		os.Exit(2)
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	log.Printf("the rooms are at http://%s/", *addr)
	if err := run(ctx, service.Config{HTTP: *addr}, *file); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, config service.Config, file string) error {
	db, err := sql.Open("sqlite", file)
	if err != nil {
		return err
	}
	defer db.Close()
	store := service.NewStore(func(ctx context.Context) (entity.Store, error) {
		return sqlitestore.New(ctx, db, sqlitestore.Config{})
	})

	config.Kinds = []service.Kind{service.HostWithStore(rooms, store), service.HostWithStore(pages, store)}
	config.Handler = routes // the service runs the server, so Close also ends the open streams
	app, err := service.Start(ctx, store, config)
	if err != nil {
		return err
	}
	<-ctx.Done()
	return app.Close()
}
