package entity

import (
	"context"
	"net"
	"sync/atomic"

	"github.com/clusterluck/clusterluck/transport"
)

// A meter is a TCP network that counts the traffic between the nodes that share it.
type meter struct{ calls, bytes, dials atomic.Int64 }

func (m *meter) Listen(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }

func (m *meter) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	m.dials.Add(1)
	return meteredConn{c, c.(*net.TCPConn), m}, nil
}

// countCall is an interceptor of outgoing requests.
func (m *meter) countCall(ctx context.Context, r transport.RequestInfo) (context.Context, func(error), error) {
	if !r.Local {
		m.calls.Add(1)
	}
	return ctx, nil, nil
}

// A meteredConn counts the bytes of both directions at the dialing end.
type meteredConn struct {
	net.Conn
	halfCloser
	meter *meter
}

type halfCloser interface{ CloseWrite() error }

func (c meteredConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.meter.bytes.Add(int64(n))
	return n, err
}

func (c meteredConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.meter.bytes.Add(int64(n))
	return n, err
}
