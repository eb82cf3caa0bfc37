package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/observe"
)

// This example, shown in docs/how-to/run-a-cluster-with-seeds.md, is the body of main. TestExampleIsMain checks
// that the two are the same, and the other tests run it.
func Example() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	config, err := service.FromEnv()
	if err != nil {
		log.Fatal(err)
	}
	config.Kinds = []service.Kind{service.HostWithStore(carts, store)}
	config.Handler, config.Metrics = routes, observe.Handler
	if err := service.Run(ctx, config); err != nil {
		log.Fatal(err)
	}
}
