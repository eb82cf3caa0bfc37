// Package client connects to a node as an operator's tool does: it is no member, and asks
// one that is.
package client

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/hex"
	"strings"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
)

// A Config says which node, and what proves that the caller may ask it.
type Config struct {
	Addr            string // "host:port"
	Cookie          string // empty: the node runs without one
	AllowWeakCookie bool
	TLS             *tls.Config       // nil: without
	Network         transport.Network // nil: TCP
}

// A Client is connected to a node.
type Client struct {
	membership.Operator
	Addr     string
	Observer bool // the cookie has the read-only role
}

// Dial connects to a node.
func Dial(ctx context.Context, c Config) (*Client, error) {
	t, err := Start(ctx, c)
	if err != nil {
		return nil, err
	}
	client, err := t.Dial(ctx, c.Addr)
	if err != nil {
		t.Abort()
		return nil, err
	}
	return client, nil
}

// A Tool connects to nodes that have the same cookie. A cookie that people chose takes a
// tenth of a second to stretch, once for each Tool.
type Tool struct {
	*transport.Kernel
	observer bool
}

// Start returns what connects to nodes as c says, but for the address.
func Start(ctx context.Context, c Config) (Tool, error) {
	role := transport.RoleAdmin
	if strings.HasPrefix(c.Cookie, "clk1-observer-") {
		role = transport.RoleObserver
	}
	k, err := transport.Start(context.WithoutCancel(ctx), transport.Config{
		ID: "tool-" + suffix(), Role: role, Cookie: c.Cookie, Insecure: c.Cookie == "", InsecureAnywhere: true,
		AllowWeakCookie: c.AllowWeakCookie, TLS: c.TLS, Network: c.Network,
	})
	return Tool{k, role == transport.RoleObserver}, err
}

// Dial connects to a node. To close the client ends the tool, and with it all connections.
func (t Tool) Dial(ctx context.Context, addr string) (*Client, error) {
	id, err := t.Connect(ctx, addr)
	if err != nil {
		return nil, dialed(addr, err)
	}
	return &Client{membership.Operator{Kernel: t.Kernel, Node: id}, addr, t.observer}, nil
}

// kernel returns what the client sends with.
func (c *Client) kernel() *transport.Kernel { return c.Operator.Kernel.(*transport.Kernel) }

// At connects to another node as well, and returns what asks that one. The connection ends
// with the client.
func (c *Client) At(ctx context.Context, addr string) (membership.Operator, error) {
	id, err := c.kernel().Connect(ctx, addr)
	if err != nil {
		return membership.Operator{}, dialed(addr, err)
	}
	return membership.Operator{Kernel: c.Operator.Kernel, Node: id}, nil
}

// Close ends the [Tool] that dialed, and with it all of its connections. What was cast arrives
// first: that may take 10 s if a node does not say farewell.
func (c *Client) Close() { _ = c.kernel().Close() }

// Abort is Close for who has cast nothing: it waits for nobody.
func (c *Client) Abort() { c.kernel().Abort() }

// Connected reports whether the connection is still there.
func (c *Client) Connected() bool {
	p, ok := c.kernel().Peer(c.Node)
	return ok && p.Connected
}

// suffix tells tools apart: a node holds one connection to each id.
func suffix() string {
	var b [6]byte
	_, _ = rand.Read(b[:]) // it never fails
	return hex.EncodeToString(b[:])
}
