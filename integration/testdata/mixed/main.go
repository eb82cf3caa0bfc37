// Command mixed is one node of scripts/upgradecheck.sh, which builds it with this checkout and with the last
// release. It must keep to the released API.
//
// It has the replicated store "kv", the pool "echo", the kind "cart" in memory, and the kind "account" in the
// SQLite file that its argument names. The environment has its other settings.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	"github.com/clusterluck/clusterluck/membership/replicated"
	"github.com/clusterluck/clusterluck/membership/replicated/boltstore"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport/genserver"
	_ "modernc.org/sqlite"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1]); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, database string) error {
	config, err := service.FromEnv()
	if err != nil {
		return err
	}
	storage, err := boltstore.Open(config.Node.Dir)
	if err != nil {
		return err
	}
	defer storage.Close()

	db, err := sql.Open("sqlite", database)
	if err != nil {
		return err
	}
	defer db.Close()
	accounts, err := sqlitestore.New(ctx, db, sqlitestore.Config{})
	if err != nil {
		return err
	}

	config.Servers = map[string]func(context.Context, *genserver.Server) error{"kv": replicated.New(storage).Init, "echo": echo}
	config.Kinds = []service.Kind{service.Host(counters("cart", nil)), service.Host(counters("account", accounts))}
	config.OnListen = func(node *membership.Cluster, _ string) { fmt.Println("listening on", node.Addr()) }
	config.OnReady = func(node *membership.Cluster) {
		if err := node.Pool("echo").Register(ctx); err != nil {
			log.Fatal(err)
		}
		fmt.Println("ready")
	}
	return service.Run(ctx, config)
}

func echo(_ context.Context, s *genserver.Server) error {
	genserver.Handle(s, "echo", func(_ context.Context, _ genserver.From, n int) (int, error) { return n, nil })
	return nil
}

// counters returns a kind whose method "add" adds to a key, and whose method "pay" moves 1 to another key.
func counters(name string, store entity.Store) entity.Kind[int] {
	add := entity.Method[int, int]{Kind: name, Name: "add"}
	pay := entity.Method[string, int]{Kind: name, Name: "pay"}
	return entity.Kind[int]{Name: name, Store: store, Handlers: []entity.Handler[int]{
		entity.Handle(add, func(_ context.Context, tx *entity.Tx[int], n int) (int, error) {
			*tx.State += n
			return *tx.State, nil
		}),
		entity.Handle(pay, func(_ context.Context, tx *entity.Tx[int], to string) (int, error) {
			*tx.State--
			add.Send(tx, to, 1)
			return *tx.State, nil
		}),
	}}
}
