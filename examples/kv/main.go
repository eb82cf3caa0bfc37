// Command kv is a durable, replicated key-value store with an HTTP interface:
//
//	go run ./examples/kv
//	curl -X PUT -d milk 127.0.0.1:7080/keys/cart
//	curl 127.0.0.1:7080/keys/cart
//
// That runs a single node, with its data in the directory kv-data. For a cluster, give each
// process CLUSTERLUCK_ID, CLUSTERLUCK_DATA_DIR and CLUSTERLUCK_MEET, and run "clusterluck store create kv".
// The routes have no access control.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/replicated"
	"github.com/clusterluck/clusterluck/membership/replicated/boltstore"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/observe"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	config, err := service.FromEnv()
	if err == nil {
		err = run(ctx, config)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, config service.Config) error {
	// Only a trial creates its own store. A member that has lost its disk would create a second one.
	trial := config.Node.Dir == "" && len(config.Node.Join) == 0
	if trial {
		config.Node.Dir = "kv-data"
	}
	if config.Node.Dir == "" {
		return errors.New("no directory for the data: set CLUSTERLUCK_DATA_DIR")
	}
	if _, err := os.Stat(filepath.Join(config.Node.Dir, "keys")); err == nil {
		return fmt.Errorf("%s holds the keys of an earlier version of this example: choose another directory", config.Node.Dir)
	}

	storage, err := boltstore.Open(config.Node.Dir)
	if err != nil {
		return err
	}
	defer storage.Close()
	store := replicated.New(storage)
	config.Servers = map[string]func(context.Context, *genserver.Server) error{"kv": store.Init}
	config.Handler, config.Metrics = api{store}.routes, observe.Handler
	if trial {
		config.OnReady = func(*membership.Cluster) {
			if err := store.Create(ctx, 1); err != nil {
				log.Print(err)
			}
		}
	}
	return service.Run(ctx, config)
}
