package pages_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
	"github.com/clusterluck/clusterluck/observe"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// This example, shown in docs/how-to/run-a-cluster-with-seeds.md, adds traces, metrics and the live page.
func Example_embed() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	config := membership.Config{ID: "a", Addr: "127.0.0.1:0", Cookie: transport.NewCookie()}
	tp, mux, token := sdktrace.NewTracerProvider(), http.NewServeMux(), "token-of-the-example"

	latency := observe.NewLatency()
	config.Interceptors = []transport.Interceptor{observe.Tracing(tp), latency.Interceptor()}
	node, err := membership.Start(context.WithoutCancel(ctx), config)
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	admin, err := clusterhttp.New(node, clusterhttp.Config{Token: token, Metrics: promhttp.Handler()})
	if err != nil {
		log.Fatal(err)
	}
	prometheus.MustRegister(observe.NewCollectorWithProbe(node, admin.Ready), latency)
	mux.Handle("/cluster/", admin)

	for _, route := range []string{"healthz", "metrics", "ui"} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/cluster/"+route, nil)
		r.Header.Set("Authorization", "Bearer "+token)
		mux.ServeHTTP(w, r)
		fmt.Println(route, w.Code)
	}
	// Output:
	// healthz 200
	// metrics 200
	// ui 200
}

// This example sets kernel options and refuses a request. It is shown in
// docs/how-to/call-a-server.md.
func Example_interceptor() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	config := membership.Config{ID: "a", Addr: "127.0.0.1:0", Cookie: transport.NewCookie()}

	config.OnEvent = func(e transport.Event) {
		if e.Kind == transport.Dropped || e.Kind == transport.Unconfirmed || e.Kind == transport.Lost {
			slog.Warn("casts lost", "kind", e.Kind, "node", e.Node, "count", e.Count, "reason", e.Reason)
		}
	}

	config.Interceptors = append(config.Interceptors, transport.Interceptor{
		Incoming: func(ctx context.Context, r transport.RequestInfo) (context.Context, func(error), error) {
			if r.Event == "reset" && r.Role != transport.RoleAdmin {
				return nil, nil, errors.New("reset requires the admin role")
			}
			return ctx, nil, nil
		},
	})

	node, err := membership.Start(ctx, config)
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	server, err := genserver.Start(node.Kernel(), "visits", func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "reset", func(context.Context, genserver.From, string) (bool, error) { return true, nil })
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	defer server.Stop(ctx)
	_, err = genserver.Call[bool](ctx, node.Kernel(), "visits", "reset", "user:42")
	fmt.Println(errors.Is(err, transport.ErrDenied), transport.NotDelivered(err))
	// Output: true true
}

// This example finds a seed in a registry and follows the ring.
func Example_ringChanges() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	config := membership.Config{ID: "a", Addr: "127.0.0.1:0", Cookie: transport.NewCookie()}
	node, err := membership.Start(ctx, config)
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	lookUp := func(context.Context, string) ([]string, error) { return []string{node.Addr()}, nil }
	handOver := func(_, after *hashring.Snapshot) {
		if len(after.Ownership()) == 2 {
			fmt.Println("b has joined")
			cancel()
		}
	}

	config.Discover = func(ctx context.Context) ([]string, error) {
		return lookUp(ctx, "visits") // "host:port" of every instance, including this one
	}

	changes := node.RingChanges(ctx)

	config.ID = "b"
	second, err := membership.Start(ctx, config)
	if err != nil {
		log.Fatal(err)
	}
	defer second.Close()

	for before, after := range changes {
		handOver(before, after)
	}
	// Output: b has joined
}
