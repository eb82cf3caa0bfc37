// Command service is an HTTP service that embeds a node. It counts visits per key on the
// key's owner, and has traces, metrics, probes, a live page and a graceful shutdown. Run
// each of these commands in its own terminal:
//
//	go run ./examples/service -id a -addr 127.0.0.1:7001 -http 127.0.0.1:8001
//	go run ./examples/service -id b -addr 127.0.0.1:7002 -http 127.0.0.1:8002 -join 127.0.0.1:7001
//	go run ./examples/service -id c -addr 127.0.0.1:7003 -http 127.0.0.1:8003 -join 127.0.0.1:7001
//
// Then send a request to any of them, and open the address of the live page that a prints:
//
//	curl -X POST http://127.0.0.1:8002/visits/user:42
//
// Spans go to standard output as JSON, and the log to standard error.
//
// Beyond loopback, set SERVICE_COOKIE to the shared cluster secret. SERVICE_TOKEN is the token
// for the page and the metrics; by default it is random. The route /visits has no access control.
package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/stdout/stdouttrace"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/observe"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func main() {
	cookie := os.Getenv("SERVICE_COOKIE")
	node := membership.Config{Cookie: cookie, Insecure: cookie == "", Logger: slog.Default()}
	flag.StringVar(&node.ID, "id", "a", "node ID, unique in the cluster")
	flag.StringVar(&node.Addr, "addr", "127.0.0.1:7001", "listen `address` for other nodes")
	flag.StringVar(&node.Dir, "dir", "", "state `directory`")
	flag.Func("join", "comma-separated seed `addresses`", func(s string) error {
		node.Join = append(node.Join, strings.Split(s, ",")...)
		return nil
	})
	httpAddr := flag.String("http", "127.0.0.1:8001", "listen `address` for HTTP")
	drain := flag.Duration("drain", 5*time.Second, "time between failing the readiness probe and closing the HTTP listener")
	flag.Parse()
	if flag.NArg() > 0 {
		flag.Usage()
		os.Exit(2)
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal terminates the process immediately
	config := service.Config{Node: node, HTTP: *httpAddr, Token: os.Getenv("SERVICE_TOKEN"), ShutdownDelay: cmp.Or(*drain, -1)}
	if config.Token == "" {
		config.Token = rand.Text()
		fmt.Fprintf(os.Stderr, "open http://%s/cluster/ui?token=%s\n", *httpAddr, config.Token)
	}
	if err := run(ctx, config); err != nil {
		slog.Error(err.Error())
		os.Exit(1)
	}
}

// run serves until ctx ends, and then exports the remaining spans.
func run(ctx context.Context, config service.Config) error {
	tp, err := startTracing(config.Node.ID)
	if err != nil {
		return err
	}
	latency := observe.NewLatency()
	prometheus.MustRegister(latency)
	config.Node.Interceptors = []transport.Interceptor{observe.Tracing(tp), latency.Interceptor()}
	config.Metrics = observe.Handler
	config.Servers = map[string]func(context.Context, *genserver.Server) error{visit.Server: countVisits(config.Node.ID)}
	config.Handler = func(node *membership.Cluster) http.Handler {
		mux := http.NewServeMux()
		mux.Handle("POST /visits/{key}", otelhttp.NewHandler(forwardVisit(node), "visit"))
		return mux
	}
	config.OnReady = func(node *membership.Cluster) {
		// Run drains the pool before it stops the server.
		if err := node.Pool("visits").Register(ctx); err != nil {
			slog.Error("this node takes no keys", "err", err)
		}
	}
	err = service.Run(ctx, config)

	flushCtx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	return errors.Join(err, tp.Shutdown(flushCtx))
}

// startTracing sets up OpenTelemetry. To send spans to a collector, use an OTLP exporter.
func startTracing(id string) (*sdktrace.TracerProvider, error) {
	exporter, err := stdouttrace.New()
	if err != nil {
		return nil, err
	}
	tp := sdktrace.NewTracerProvider(sdktrace.WithBatcher(exporter), sdktrace.WithResource(resource.NewSchemaless(
		attribute.String("service.name", "visits"), attribute.String("service.instance.id", id))))
	otel.SetTracerProvider(tp)
	otel.SetTextMapPropagator(propagation.TraceContext{})
	return tp, nil
}
