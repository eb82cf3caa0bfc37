package packetloss

import (
	"context"
	"net"
	"time"
)

// Dial opens a connection for a node.
func (h *Host) Dial(ctx context.Context, addr string) (net.Conn, error) {
	far, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return nil, err
	}
	to := h.net.node(far)
	var d net.Dialer
	if h.net.rough {
		if err := h.knock(ctx, to); err != nil {
			return nil, err
		}
		d.Control = limitSegments
	}
	c, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	h.net.owns(c.LocalAddr().(*net.TCPAddr).Port, h.node)
	if apart(h.node, to) {
		h.net.across.CompareAndSwap(0, time.Now().UnixNano())
	}
	return h.wrap(c), nil
}

// knock waits until a simulated SYN and its answer both get through, retrying with exponential backoff.
func (h *Host) knock(ctx context.Context, to int) error {
	for pause := time.Second; h.net.lost(h.node, to) || h.net.lost(to, h.node); pause *= 2 {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return &net.OpError{Op: "dial", Net: "tcp", Err: ctx.Err()}
		}
	}
	return nil
}

// wrap adds fault injection to c. If faults are disabled, it returns c itself, at full speed, and registers it so that Sent can
// query its byte count.
func (h *Host) wrap(c net.Conn) net.Conn {
	if h.net.rough {
		return &conn{Conn: c, host: h, to: -1}
	}
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.net.tcp = append(h.net.tcp, c.(*net.TCPConn))
	return c
}

// Listen listens for a node.
func (h *Host) Listen(addr string) (net.Listener, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	h.net.owns(l.Addr().(*net.TCPAddr).Port, h.node)
	return listener{l, h}, nil
}

type listener struct {
	net.Listener
	host *Host
}

func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.host.wrap(c), nil
}
