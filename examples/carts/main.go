// Command carts is a complete service: shopping carts as entities, behind an HTTP API, with
// metrics, probes, a live page and a graceful shutdown. Run two instances:
//
//	head -c 24 /dev/urandom | base64 >token
//	CLUSTERLUCK_HTTP_TOKEN_FILE=token go run ./examples/carts
//	CLUSTERLUCK_ID=b CLUSTERLUCK_PORT=7023 CLUSTERLUCK_HTTP=127.0.0.1:7081 CLUSTERLUCK_MEET=127.0.0.1:7022 go run ./examples/carts
//
// Then send requests to either, and open http://127.0.0.1:7080/cluster/ui?token=TOKEN with that token:
//
//	curl -X POST http://127.0.0.1:7080/carts/ada/tea
//	curl http://127.0.0.1:7081/carts/ada
//
// Ctrl-C hands an instance's carts to the other. With DATABASE_URL set to a PostgreSQL or MySQL
// database (see store.go), they survive crashes too. The route /carts has no access control. The
// directory deploy/service runs this program on Kubernetes.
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

func main() {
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
