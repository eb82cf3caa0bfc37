// Package client connects to a node as an admin or observer client, which sends requests
// to members without joining the ring.
package client

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/database"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
)

// A Config holds the address of a node, and the client's credentials.
type Config struct {
	Addr            string // "host:port"
	Cookie          string // empty for a node that runs with --insecure
	AllowWeakCookie bool
	TLS             *tls.Config       // nil disables TLS
	Network         transport.Network // nil means TCP

	// Database, if set, replaces Cookie and TLS. The Tool closes it.
	Database *database.DB
}

// A Client is connected to a node.
type Client struct {
	membership.Operator
	Addr     string
	Observer bool // the cookie has the read-only role

	tool Tool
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

// A Tool is a client kernel, which can connect to any node that accepts its cookie.
// Stretching a passphrase takes about 100 ms, once for each Tool.
type Tool struct {
	*transport.Kernel
	Database *database.DB // nil with a cookie
	observer bool
}

// Start starts a Tool with the credentials and the network in c. It ignores c.Addr.
func Start(ctx context.Context, c Config) (Tool, error) {
	role := transport.RoleAdmin
	if strings.HasPrefix(c.Cookie, "clk1-observer-") {
		role = transport.RoleObserver
	}
	config := transport.Config{
		ID: "tool-" + suffix(), Role: role, Cookie: c.Cookie, Insecure: c.Cookie == "", InsecureAnywhere: true,
		AllowWeakCookie: c.AllowWeakCookie, TLS: c.TLS, Network: c.Network,
	}
	if c.Database != nil {
		config = transport.Config{ID: config.ID, Role: role, Keys: c.Database.Guest.Keys(), Network: c.Network}
	}
	config.Logger = slog.New(slog.DiscardHandler) // the commands report their own failures
	k, err := transport.Start(context.WithoutCancel(ctx), config)
	return Tool{k, c.Database, role == transport.RoleObserver}, err
}

// Close closes the kernel and the database.
func (t Tool) Close() error {
	defer t.closeDatabase()
	return t.Kernel.Close()
}

// Abort is like Close, but does not wait for the nodes.
func (t Tool) Abort() {
	t.Kernel.Abort()
	t.closeDatabase()
}

func (t Tool) closeDatabase() {
	if t.Database != nil {
		t.Database.Close()
	}
}

// Dial connects to a node. Closing the client closes the Tool, and with it all of the
// Tool's connections.
func (t Tool) Dial(ctx context.Context, addr string) (*Client, error) {
	id, err := t.Connect(ctx, addr)
	if t.Database != nil && errors.Is(err, transport.ErrTLS) {
		return nil, fmt.Errorf("the handshake with %s failed: %s%.0w", addr, briefCause(err), err)
	}
	if err != nil {
		return nil, dialed(addr, err)
	}
	return &Client{membership.Operator{Kernel: t.Kernel, Node: id}, addr, t.observer, t}, nil
}

// At connects to a further node, and returns an Operator for it. The connection closes
// with the client.
func (c *Client) At(ctx context.Context, addr string) (membership.Operator, error) {
	id, err := c.tool.Connect(ctx, addr)
	if err != nil {
		return membership.Operator{}, dialed(addr, err)
	}
	return membership.Operator{Kernel: c.Operator.Kernel, Node: id}, nil
}

// Close closes the client's [Tool] and all of its connections. It first flushes pending casts,
// which can take 10 s if a node does not acknowledge the close.
func (c *Client) Close() { _ = c.tool.Close() }

// Abort is like Close, but does not wait for pending casts or for the nodes.
func (c *Client) Abort() { c.tool.Abort() }

// Database returns the database of the node's instances, or nil if the client has a cookie.
func (c *Client) Database() *database.DB { return c.tool.Database }

// Connected reports whether the connection is still open.
func (c *Client) Connected() bool {
	p, ok := c.tool.Peer(c.Node)
	return ok && p.Connected
}

// suffix returns a random suffix for a Tool's ID. IDs must be unique, because a node keeps
// one connection per ID.
func suffix() string {
	var b [6]byte
	_, _ = rand.Read(b[:]) // it never fails
	return hex.EncodeToString(b[:])
}
