package system

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// genServer is this project: a kernel on each side, and a server that handles the calls and casts.
func genServer() System {
	return System{
		Name: "genserver", Kind: Ours,
		Note:  "this project, default settings: AES-GCM, a cookie, a deadline for each call",
		Codec: "CBOR",
		Serve: func(sink *Sink) (*Server, error) { return serveOurs(sink, optIns{}) },
		Dial:  dialOurs,
		Local: func() (Local, error) { return localOurs(optIns{}) },
	}
}

// resolvedHandle is genServer with a name that is looked up once.
func resolvedHandle() System {
	return System{
		Name: ResolvedHandle, Kind: Variant,
		Note: "this project, through the Target that genserver.Resolve returns",
		Local: func() (Local, error) {
			l, err := localOurs(optIns{})
			if err != nil {
				return nil, err
			}
			return &oursResolved{l, genserver.Resolve(l.kernel, oursEcho)}, nil
		},
	}
}

// optIns selects the optional features of a server.
type optIns struct{ inline, borrow bool }

// inlineServer is genServer with a server that runs in the delivering goroutine.
func inlineServer() System {
	return System{
		Name: Inline, Kind: Variant, Note: "this project, with Server.SetInline", Codec: "CBOR",
		Serve: func(sink *Sink) (*Server, error) { return serveOurs(sink, optIns{inline: true}) },
		Dial:  dialOurs,
		Local: func() (Local, error) { return localOurs(optIns{inline: true}) },
	}
}

// borrowingHandler is genServer with a handler that borrows the bodies of casts.
func borrowingHandler() System {
	return System{
		Name: Borrowing, Kind: Variant, Note: "this project, with genserver.HandleBorrowed", Codec: "CBOR",
		Serve: func(sink *Sink) (*Server, error) { return serveOurs(sink, optIns{borrow: true}) },
		Dial:  dialOurs,
	}
}

// The names of the server's node and of its servers.
const (
	oursNode = "server"
	oursEcho = "bench"
	oursBulk = "bulk" // a separate server, because reading a stream blocks it
)

// serveOurs starts the serving node. Its address is followed by its cookie.
func serveOurs(sink *Sink, opt optIns) (*Server, error) {
	cookie := transport.NewCookie()
	k, err := transport.Start(context.Background(), transport.Config{ID: oursNode, Addr: loopback + ":0", Cookie: cookie})
	if err != nil {
		return nil, err
	}
	_, err = genserver.Start(k, oursEcho, func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "echo", func(_ context.Context, _ genserver.From, req []byte) ([]byte, error) { return req, nil })
		genserver.Handle(s, "order", func(_ context.Context, _ genserver.From, req Order) (Order, error) { return req, nil })
		genserver.Handle(s, "take order", func(_ context.Context, _ genserver.From, req Order) (struct{}, error) {
			sink.Take(req.Body)
			return struct{}{}, nil
		})
		handle := genserver.Handle[[]byte, struct{}]
		if opt.borrow {
			handle = genserver.HandleBorrowed[struct{}]
		}
		s.SetInline(opt.inline)
		handle(s, "take", func(_ context.Context, _ genserver.From, body []byte) (struct{}, error) {
			sink.Take(body)
			return struct{}{}, nil
		})
		return nil
	})
	if err == nil {
		_, err = genserver.Start(k, oursBulk, func(_ context.Context, s *genserver.Server) error {
			genserver.HandleReader(s, "read", func(_ context.Context, _ genserver.From, _ int, body io.Reader) (int64, error) {
				return io.Copy(io.Discard, body)
			})
			return nil
		})
	}
	if err != nil {
		return nil, errors.Join(err, k.Close())
	}
	return &Server{Addr: k.Addr() + "/" + cookie, Close: func() { k.Close() }}, nil
}

// oursClient is the calling node.
type oursClient struct {
	kernel     *transport.Kernel
	echo, bulk string
}

func dialOurs(addr string) (Client, error) {
	addr, cookie, _ := strings.Cut(addr, "/")
	k, err := transport.Start(context.Background(), transport.Config{ID: "client", Cookie: cookie})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), replyMax)
	defer cancel()
	node, err := k.Connect(ctx, addr)
	if err != nil {
		return nil, errors.Join(err, k.Close())
	}
	return &oursClient{k, oursEcho + "@" + node, oursBulk + "@" + node}, nil
}

func (c *oursClient) Call(_, req []byte) ([]byte, error) {
	return genserver.Call[[]byte](context.Background(), c.kernel, c.echo, "echo", req)
}

func (c *oursClient) CallStruct(req Order) (Order, error) {
	return genserver.Call[Order](context.Background(), c.kernel, c.echo, "order", req)
}

func (c *oursClient) Cast(body []byte) error {
	return genserver.Cast(context.Background(), c.kernel, c.echo, "take", body)
}

// InStructs returns this project's system, with a client that sends each cast as the body of an [Order].
func InStructs() System {
	s := genServer()
	s.Dial = func(addr string) (Client, error) {
		c, err := dialOurs(addr)
		if err != nil {
			return nil, err
		}
		return structCaster{c.(*oursClient), NewOrder(1)}, nil
	}
	return s
}

type structCaster struct {
	*oursClient
	order Order
}

func (c structCaster) Cast(body []byte) error {
	c.order.Body = body
	return genserver.Cast(context.Background(), c.kernel, c.echo, "take order", c.order)
}

func (c *oursClient) Flush() error { return nil }
func (c *oursClient) Close() error { return c.kernel.Close() }

// Reported returns the number of casts that the kernel counted as dropped or unconfirmed.
func (c *oursClient) Reported() int {
	s := c.kernel.Stats()
	n := s.Unconfirmed
	for _, dropped := range s.Dropped {
		n += dropped
	}
	return int(n)
}

// Stream sends n bytes as the request stream of a call, whose reply is the number of bytes read.
func (c *oursClient) Stream(n int) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	got, err := genserver.CallReader[int64](ctx, c.kernel, c.bulk, "read", n, io.LimitReader(letters{}, int64(n)))
	if err == nil && got != int64(n) {
		err = fmt.Errorf("%d of %d bytes were read", got, n)
	}
	return err
}

// letters is an endless reader of one repeated letter.
type letters struct{}

var manyLetters = bytes.Repeat([]byte{'x'}, 64<<10)

// Read copies up to 64 KiB into p, as a read from a file would.
func (letters) Read(p []byte) (int, error) { return copy(p, manyLetters), nil }

// oursLocal is a server of the same node.
type oursLocal struct {
	kernel *transport.Kernel
	tally  *tally
}

func localOurs(opt optIns) (*oursLocal, error) {
	k, err := transport.Start(context.Background(), transport.Config{ID: "local", Cookie: transport.NewCookie()})
	if err != nil {
		return nil, err
	}
	l := &oursLocal{k, newTally()}
	_, err = genserver.Start(k, oursEcho, func(_ context.Context, s *genserver.Server) error {
		s.SetInline(opt.inline)
		handleLocal(s, l.tally)
		return nil
	})
	if err != nil {
		return nil, errors.Join(err, k.Close())
	}
	return l, nil
}

// handleLocal registers the handlers of a server within the process.
func handleLocal(s *genserver.Server, t *tally) {
	genserver.Handle(s, "echo", func(_ context.Context, _ genserver.From, req *localCall) (*localCall, error) { return req, nil })
	genserver.Handle(s, "take", func(context.Context, genserver.From, *localCast) (struct{}, error) {
		t.take()
		return struct{}{}, nil
	})
}

func (l *oursLocal) Calls(n int) error {
	m := &localCall{localBody()}
	for range n {
		rep, err := genserver.Call[*localCall](context.Background(), l.kernel, oursEcho, "echo", m)
		if err != nil {
			return err
		}
		if err := same(rep.body, m.body); err != nil {
			return err
		}
	}
	return nil
}

func (l *oursLocal) Casts(n int) error {
	l.tally.expect(n)
	m := &localCast{localBody()}
	for range n {
		if err := genserver.Cast(context.Background(), l.kernel, oursEcho, "take", m); err != nil {
			return err
		}
	}
	return l.tally.wait()
}

func (l *oursLocal) Close() { l.kernel.Close() }

// oursResolved is an oursLocal that sends through a Target.
type oursResolved struct {
	*oursLocal
	to *genserver.Target
}

func (l *oursResolved) Calls(n int) error {
	m := &localCall{localBody()}
	for range n {
		rep, err := genserver.CallTarget[*localCall](context.Background(), l.to, "echo", m)
		if err != nil {
			return err
		}
		if err := same(rep.body, m.body); err != nil {
			return err
		}
	}
	return nil
}

func (l *oursResolved) Casts(n int) error {
	l.tally.expect(n)
	m := &localCast{localBody()}
	for range n {
		if err := l.to.Cast(context.Background(), "take", m); err != nil {
			return err
		}
	}
	return l.tally.wait()
}
