package overload

import (
	"context"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/clusterluck/clusterluck/transport"
)

// The service has a method for each worker, whose argument is the request's stall.
const grpcService = "bench.Stage"

func grpcMethod(worker int) string { return workerPool(worker) }

// serveGRPC starts a stage, and returns its address. gRPC runs each call in a goroutine of its own, so
// the calls wait at the worker's resource.
func serveGRPC(a assignment) (string, error) {
	desc := grpc.ServiceDesc{ServiceName: grpcService, HandlerType: (*any)(nil)}
	handle := func(worker int, work func(context.Context, request) error) {
		handler := func(_ any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
			var stall durationpb.Duration
			if err := decode(&stall); err != nil {
				return nil, err
			}
			return new(emptypb.Empty), work(ctx, request{Worker: worker, Stall: stall.AsDuration()})
		}
		desc.Methods = append(desc.Methods, grpc.MethodDesc{MethodName: grpcMethod(worker), Handler: handler})
	}

	if a.Stage.Kind == front {
		for worker, addr := range a.Workers {
			next, err := dialGRPC(addr, a, new(delayedNetwork))
			if err != nil {
				return "", err
			}
			handle(worker, next.call)
		}
	} else {
		r := newResource(a.Stage)
		handle(len(a.Workers), func(ctx context.Context, req request) error { return r.use(ctx, req.Stall) })
	}

	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	server := grpc.NewServer()
	server.RegisterService(&desc, nil)
	go server.Serve(l)
	return l.Addr().String(), nil
}

type grpcClient struct{ conn *grpc.ClientConn }

func dialGRPC(addr string, _ assignment, network transport.Network) (client, error) {
	conn, err := grpc.NewClient("passthrough:///"+addr,
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(network.Dial))
	if err != nil {
		return nil, err
	}
	return grpcClient{conn}, nil
}

func (c grpcClient) call(ctx context.Context, req request) error {
	return c.conn.Invoke(ctx, "/"+grpcService+"/"+grpcMethod(req.Worker), durationpb.New(req.Stall), new(emptypb.Empty))
}

func (c grpcClient) close() { c.conn.Close() }
