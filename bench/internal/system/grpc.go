package system

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/clusterluck/clusterluck/bench/internal/system/orderpb"
)

// The methods of the service, which is not generated but matches the output of
// protoc. A message is a google.protobuf.BytesValue or an orderpb.Order.
const (
	grpcService = "bench.Bench"
	grpcEcho    = "/" + grpcService + "/Echo"
	grpcPipe    = "/" + grpcService + "/Pipe"
	grpcTake    = "/" + grpcService + "/Take"
	grpcRead    = "/" + grpcService + "/Read"
	grpcOrder   = "/" + grpcService + "/Order"
	grpcOrders  = "/" + grpcService + "/Orders"
)

// grpcUnary is gRPC with one HTTP/2 stream per call, its most common use.
func grpcUnary() []System {
	return withTLS(System{
		Name:  "grpc unary",
		Note:  "BytesValue; casts go into a client stream",
		Codec: "protobuf",
	}, serveGRPC, func(w *wire, addr string) (Client, error) { return dialGRPC(w, addr) })
}

// grpcStream is gRPC with all calls in one bidirectional stream, answered in
// order.
func grpcStream() []System {
	return withTLS(System{
		Name:  "grpc stream",
		Note:  "BytesValue; all calls in one bidirectional stream, answered in order",
		Codec: "protobuf",
	}, serveGRPC, func(w *wire, addr string) (Client, error) {
		c, err := dialGRPC(w, addr)
		if err != nil {
			return nil, err
		}
		p := &grpcPiper{grpcClient: c}
		if err := errors.Join(p.bytes.open(c.conn, grpcPipe), p.orders.open(c.conn, grpcOrders)); err != nil {
			c.Close()
			return nil, err
		}
		return p, nil
	})
}

// grpcServes returns the server options for w: TLS credentials, or none if w is nil.
func grpcServes(w *wire) []grpc.ServerOption {
	if w == nil {
		return nil
	}
	return []grpc.ServerOption{grpc.Creds(credentials.NewTLS(w.server()))}
}

// grpcDials returns the client credentials for w.
func grpcDials(w *wire) grpc.DialOption {
	if w == nil {
		return grpc.WithTransportCredentials(insecure.NewCredentials())
	}
	return grpc.WithTransportCredentials(credentials.NewTLS(w.client()))
}

type grpcServer struct{ sink *Sink }

func serveGRPC(w *wire, sink *Sink) (*Server, error) { return serveGRPCWith(w, sink) }

func serveGRPCWith(w *wire, sink *Sink, options ...grpc.ServerOption) (*Server, error) {
	l, err := listen()
	if err != nil {
		return nil, err
	}
	s := grpc.NewServer(append(grpcServes(w), options...)...)
	s.RegisterService(&grpc.ServiceDesc{
		ServiceName: grpcService,
		HandlerType: (*any)(nil),
		Methods: []grpc.MethodDesc{
			{MethodName: "Echo", Handler: grpcServeEcho[wrapperspb.BytesValue]},
			{MethodName: "Order", Handler: grpcServeEcho[orderpb.Order]},
		},
		Streams: []grpc.StreamDesc{
			{StreamName: "Pipe", Handler: grpcServePipe[wrapperspb.BytesValue], ClientStreams: true, ServerStreams: true},
			{StreamName: "Orders", Handler: grpcServePipe[orderpb.Order], ClientStreams: true, ServerStreams: true},
			{StreamName: "Take", Handler: grpcServeTake, ClientStreams: true},
			{StreamName: "Read", Handler: grpcServeRead, ClientStreams: true},
		},
	}, &grpcServer{sink})
	go s.Serve(l)
	return &Server{Addr: l.Addr().String(), Close: s.Stop}, nil
}

func grpcServeEcho[M any](_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
	m := new(M)
	if err := decode(m); err != nil {
		return nil, err
	}
	return m, nil
}

func grpcServePipe[M any](_ any, s grpc.ServerStream) error {
	for {
		m := new(M)
		if err := s.RecvMsg(m); err != nil {
			return err
		}
		if err := s.SendMsg(m); err != nil {
			return err
		}
	}
}

func grpcServeTake(srv any, s grpc.ServerStream) error {
	m := new(wrapperspb.BytesValue)
	for {
		if err := s.RecvMsg(m); err != nil {
			return s.SendMsg(&emptypb.Empty{})
		}
		srv.(*grpcServer).sink.Take(m.Value)
	}
}

// grpcServeRead discards a stream, and replies with its length.
func grpcServeRead(_ any, s grpc.ServerStream) error {
	var n int64
	for m := new(wrapperspb.BytesValue); s.RecvMsg(m) == nil; {
		n += int64(len(m.Value))
	}
	return s.SendMsg(wrapperspb.Int64(n))
}

// grpcClient makes unary calls, and sends casts on one long-lived client stream.
type grpcClient struct {
	conn *grpc.ClientConn
	take grpc.ClientStream
}

func dialGRPC(w *wire, addr string, options ...grpc.DialOption) (*grpcClient, error) {
	conn, err := grpc.NewClient("passthrough:///"+addr, append(options, grpcDials(w))...)
	if err != nil {
		return nil, err
	}
	take, err := conn.NewStream(context.Background(), &grpc.StreamDesc{ClientStreams: true}, grpcTake)
	if err != nil {
		conn.Close()
		return nil, err
	}
	return &grpcClient{conn, take}, nil
}

func (c *grpcClient) Call(_, req []byte) ([]byte, error) {
	var out wrapperspb.BytesValue
	err := c.conn.Invoke(context.Background(), grpcEcho, &wrapperspb.BytesValue{Value: req}, &out)
	return out.Value, err
}

func (c *grpcClient) CallStruct(req Order) (Order, error) {
	var out orderpb.Order
	err := c.conn.Invoke(context.Background(), grpcOrder, toProto(req), &out)
	return fromProto(&out), err
}

func (c *grpcClient) Cast(body []byte) error {
	return c.take.SendMsg(&wrapperspb.BytesValue{Value: body})
}

// Stream sends n bytes in a new client stream, in messages of 64 KiB.
func (c *grpcClient) Stream(n int) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	s, err := c.conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true}, grpcRead)
	for left := n; left > 0 && err == nil; left -= len(manyLetters) {
		err = s.SendMsg(wrapperspb.Bytes(manyLetters[:min(left, len(manyLetters))]))
	}
	if err != nil {
		return err
	}
	var got wrapperspb.Int64Value
	if err = errors.Join(s.CloseSend(), s.RecvMsg(&got)); err == nil && got.Value != int64(n) {
		err = fmt.Errorf("%d of %d bytes were read", got.Value, n)
	}
	return err
}

func (c *grpcClient) Flush() error { return nil }
func (c *grpcClient) Close() error { return c.conn.Close() }

// grpcPiper calls through one stream for each message type.
type grpcPiper struct {
	*grpcClient
	bytes  grpcPipeOf[wrapperspb.BytesValue]
	orders grpcPipeOf[orderpb.Order]
}

func (p *grpcPiper) Call(_, req []byte) ([]byte, error) {
	rep, err := p.bytes.call(&wrapperspb.BytesValue{Value: req})
	return rep.GetValue(), err
}

func (p *grpcPiper) CallStruct(req Order) (Order, error) {
	rep, err := p.orders.call(toProto(req))
	return fromProto(rep), err
}

// A grpcPipeOf is a bidirectional stream in which the n-th reply answers the n-th request.
type grpcPipeOf[M any] struct {
	stream  grpc.ClientStream
	mu      sync.Mutex // held while sending, so that waiting has the order of the requests
	waiting fifo[*M]
}

func (p *grpcPipeOf[M]) open(conn *grpc.ClientConn, method string) (err error) {
	p.stream, err = conn.NewStream(context.Background(), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err == nil {
		go p.read()
	}
	return err
}

func (p *grpcPipeOf[M]) call(req *M) (*M, error) {
	return p.waiting.call(&p.mu, func() error { return p.stream.SendMsg(req) })
}

func (p *grpcPipeOf[M]) read() {
	for {
		m := new(M)
		err := p.stream.RecvMsg(m)
		p.waiting.answer(m, err)
		if err != nil {
			return
		}
	}
}
