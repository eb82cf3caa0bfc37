// Command service is an HTTP service that embeds a node. It counts visits per key on the
// key's owner, and has traces, metrics, probes, a live page and a graceful shutdown. Run
// each of these commands in its own terminal:
//
//	go run ./examples/service -id a -addr 127.0.0.1:7001 -http 127.0.0.1:8001
//	go run ./examples/service -id b -addr 127.0.0.1:7002 -http 127.0.0.1:8002 -join 127.0.0.1:7001
//	go run ./examples/service -id c -addr 127.0.0.1:7003 -http 127.0.0.1:8003 -join 127.0.0.1:7001
//
// Then send a request to any of them, and open http://127.0.0.1:8001/cluster/ in a browser:
//
//	curl -X POST http://127.0.0.1:8002/visits/user:42
//
// Spans go to standard output as JSON, and the log to standard error.
//
// Beyond loopback, set SERVICE_COOKIE to the shared cluster secret and SERVICE_TOKEN to
// the token for the page and the metrics. The route /visits has no access control.
package main

import (
	"context"
	"errors"
	"flag"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/stdout/stdouttrace"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
	"github.com/clusterluck/clusterluck/observe"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// shutdownTimeout limits each step of the shutdown.
const shutdownTimeout = 10 * time.Second

func main() {
	cookie := os.Getenv("SERVICE_COOKIE")
	config := membership.Config{Cookie: cookie, Insecure: cookie == "", Logger: slog.Default()}
	flag.StringVar(&config.ID, "id", "a", "node ID, unique in the cluster")
	flag.StringVar(&config.Addr, "addr", "127.0.0.1:7001", "listen `address` for other nodes")
	flag.StringVar(&config.Dir, "dir", "", "state `directory`")
	flag.Func("join", "comma-separated seed `addresses`", func(s string) error {
		config.Join = append(config.Join, strings.Split(s, ",")...)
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
	if err := run(ctx, config, *httpAddr, os.Getenv("SERVICE_TOKEN"), *drain); err != nil {
		slog.Error(err.Error())
		os.Exit(1)
	}
}

// run serves until ctx ends. It then stops the HTTP server, the GenServer, the node and
// the trace exporter in that order, because each of them uses the next.
func run(ctx context.Context, config membership.Config, httpAddr, token string, drain time.Duration) (err error) {
	// Fail before joining: a node that has joined keeps its keys after it exits.
	listener, err := net.Listen("tcp", httpAddr)
	if err != nil {
		return err
	}
	defer listener.Close()
	tp, err := startTracing(config.ID)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, shutDown(tp.Shutdown)) }()

	latency := observe.NewLatency()
	config.Interceptors = []transport.Interceptor{observe.Tracing(tp), latency.Interceptor()}
	// The node closes when its context ends, and must outlive the signal.
	node, err := membership.Start(context.WithoutCancel(ctx), config)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, node.Close()) }()
	admin, err := clusterhttp.New(node, clusterhttp.Config{Token: token, LoopbackOnly: token == "", Metrics: promhttp.Handler()})
	if err != nil {
		return err
	}
	prometheus.MustRegister(observe.NewCollectorWithProbe(node, admin.Ready), latency)
	mux := http.NewServeMux()
	mux.Handle("/cluster/", admin)

	visits, err := genserver.Start(node.Kernel(), "visits", countVisits(node.ID()))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, shutDown(visits.Stop)) }()
	mux.Handle("POST /visits/{key}", otelhttp.NewHandler(forwardVisit(node), "visit"))

	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(listener) }()
	slog.Info("serving", "http", listener.Addr(), "addr", node.Addr())
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	admin.Drain()
	slog.Info("draining", "for", drain)
	time.Sleep(drain) // keep serving until load balancers have seen the probe fail
	return shutDown(server.Shutdown)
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

// shutDown runs one step of the shutdown, with a timeout.
func shutDown(step func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	return step(ctx)
}
