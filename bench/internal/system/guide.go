package system

import (
	"context"
	"errors"
	"log/slog"
	"strings"

	"go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc"
	"go.opentelemetry.io/otel/propagation"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"google.golang.org/grpc"

	"github.com/clusterluck/clusterluck/bench/internal/system/orderpb"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/observe"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// guideAsync is the worker's bound on Async functions. No benchmark reaches it.
const guideAsync = 256

// Guide returns the way in which the manual builds a service, and unary gRPC over TLS. Each call has
// its own deadline. If traced is set, both ends record a span for every call. [All] omits these systems,
// and only their method CallStruct is measured.
func Guide(traced bool) []System {
	suffix, note := "", ""
	if traced {
		suffix, note = ", traced", "; every span is sampled, and a batch processor discards it"
	}

	ours := System{
		Name: "pool" + suffix, Kind: Ours, Codec: "CBOR",
		Note:  "this project: Pool.Call from a client to an Async handler under service.Run" + note,
		Serve: func(*Sink) (*Server, error) { return serveGuide(traced) },
		Dial:  func(addr string) (Client, error) { return dialGuide(addr, traced) },
	}

	serve := func(w *wire, sink *Sink) (*Server, error) {
		if !traced {
			return serveGRPC(w, sink)
		}
		return serveGRPCWith(w, sink, grpc.StatsHandler(otelgrpc.NewServerHandler(grpcTracing()...)))
	}
	dial := func(w *wire, addr string) (Client, error) {
		var options []grpc.DialOption
		if traced {
			options = append(options, grpc.WithStatsHandler(otelgrpc.NewClientHandler(grpcTracing()...)))
		}
		c, err := dialGRPC(w, addr, options...)
		return grpcWithDeadline{c}, err
	}
	rival := withTLS(System{Note: "unary calls" + note, Codec: "protobuf"}, serve, dial)[0]
	rival.Name = "grpc tls" + suffix
	return []System{ours, rival}
}

// newTracerProvider returns a provider that samples every span, and exports none.
func newTracerProvider() *sdktrace.TracerProvider {
	return sdktrace.NewTracerProvider(sdktrace.WithSampler(sdktrace.AlwaysSample()), sdktrace.WithBatcher(tracetest.NewNoopExporter()))
}

func grpcTracing() []otelgrpc.Option {
	return []otelgrpc.Option{otelgrpc.WithTracerProvider(newTracerProvider()), otelgrpc.WithPropagators(propagation.TraceContext{})}
}

// guideInterceptors returns the interceptors of both nodes.
func guideInterceptors(traced bool) []transport.Interceptor {
	if !traced {
		return nil
	}
	return []transport.Interceptor{observe.Tracing(newTracerProvider()), observe.NewLatency().Interceptor()}
}

// guideOrder is the method of the worker.
var guideOrder = genserver.Method[Order, Order]{Server: oursEcho, Name: "order"}

func guideServer(_ context.Context, s *genserver.Server) error {
	s.SetMaxAsync(guideAsync)
	guideOrder.Handle(s, func(ctx context.Context, from genserver.From, req Order) (Order, error) {
		return genserver.Async(ctx, from, func(context.Context) (Order, error) { return req, nil })
	})
	return nil
}

func serveGuide(traced bool) (*Server, error) {
	ctx, stop := context.WithCancel(context.Background())
	cookie := transport.NewCookie()
	ready := make(chan *membership.Cluster, 1)
	config := service.Config{
		HTTP: "off",
		Node: membership.Config{
			ID: oursNode, Addr: loopback + ":0", Cookie: cookie,
			Interceptors: guideInterceptors(traced), Logger: slog.New(slog.DiscardHandler),
		},
		Servers: map[string]func(context.Context, *genserver.Server) error{oursEcho: guideServer},
		OnReady: func(node *membership.Cluster) { ready <- node },
	}
	ended := make(chan error, 1)
	go func() { ended <- service.Run(ctx, config) }()

	select {
	case err := <-ended:
		stop()
		return nil, err
	case node := <-ready:
		if err := node.Pool(oursEcho).Register(ctx); err != nil {
			stop()
			return nil, errors.Join(err, <-ended)
		}
		return &Server{Addr: node.Addr() + "/" + cookie, Close: func() { stop(); <-ended }}, nil
	}
}

// guideClient is a front end.
type guideClient struct{ routedClient }

func dialGuide(addr string, traced bool) (Client, error) {
	addr, cookie, _ := strings.Cut(addr, "/")
	node, err := startClient(membership.Config{Join: []string{addr}, Cookie: cookie, Interceptors: guideInterceptors(traced)})
	if err != nil {
		return nil, err
	}
	return guideClient{routedClient{newRouter(node, ByPool, "")}}, nil
}

func (c guideClient) CallStruct(req Order) (Order, error) {
	ctx, cancel := context.WithTimeout(context.Background(), replyMax)
	defer cancel()
	return c.pool.Call(ctx, guideOrder, c.key(), req)
}

// grpcWithDeadline gives each call a deadline.
type grpcWithDeadline struct{ *grpcClient }

func (c grpcWithDeadline) CallStruct(req Order) (Order, error) {
	ctx, cancel := context.WithTimeout(context.Background(), replyMax)
	defer cancel()
	var out orderpb.Order
	err := c.conn.Invoke(ctx, grpcOrder, toProto(req), &out)
	return fromProto(&out), err
}
