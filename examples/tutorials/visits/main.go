// Command visits is one node of a cluster that counts visits.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	config, err := service.FromEnv()
	if err != nil {
		log.Fatal(err)
	}
	config.Servers = map[string]func(context.Context, *genserver.Server) error{
		Visit.Server: counter(config.Node.ID),
	}
	config.Handler = routes
	config.OnReady = func(node *membership.Cluster) {
		if err := node.Pool("counters").Register(ctx); err != nil {
			log.Fatal(err)
		}
	}
	if err := service.Run(ctx, config); err != nil {
		log.Fatal(err)
	}
}
