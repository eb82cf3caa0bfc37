package membership

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A Link describes this node's connection to another node, or its attempts to establish
// one.
type Link struct {
	// Node is the peer's ID.
	Node string `json:"node"`
	// Addr is the peer's address.
	Addr string `json:"addr"`
	// Connected reports whether the connection is established.
	Connected bool `json:"connected"`
	// Via is the ID of the member that relays the connection, or empty if it is direct.
	Via string `json:"via,omitempty"`
	// Unreachable reports whether [Cluster.Unreachable] lists the peer.
	Unreachable bool `json:"unreachable,omitempty"`
	// Since is when the connection was established.
	Since time.Time `json:"since,omitzero"`
	// RoundTrip is the round-trip time of the ping that [Cluster.Links] sent, or 0 if
	// there was no reply. In JSON it is in nanoseconds.
	RoundTrip time.Duration `json:"round_trip,omitzero"`
	// Queued is the number of casts (one-way messages) waiting for a connection.
	Queued int `json:"queued"`
	// Calls is the number of calls waiting for a reply.
	Calls int `json:"calls"`
	// BytesIn is the number of bytes received on the current connection.
	BytesIn uint64 `json:"bytes_in"`
	// BytesOut is the number of bytes sent on the current connection.
	BytesOut uint64 `json:"bytes_out"`
	// Error is the error of the last connection attempt, if the peer is not connected.
	Error string `json:"error,omitempty"`
}

// Links returns a [Link] for every node that this node is connected to, is dialing, or
// failed to reach on its last attempt, sorted by ID. It pings the connected nodes in
// parallel, and waits at most one probe interval for the replies. It omits clients.
// If ctx has already ended, it sends no pings.
func (c *Cluster) Links(ctx context.Context) []Link {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Profile.period())
	defer cancel()

	var links []Link
	unreachable := c.Unreachable()
	for _, p := range c.kernel.Peers() {
		operatorTool := p.Connected && p.Role != transport.RoleNode // the role belongs to the connection
		if operatorTool || message.IsClient(p.ID) {
			continue
		}

		// The kernel dials a peer that it keeps connected, or for which casts are queued. Attempts counts failed dials.
		dialedOrFailed := p.Kept || p.Queued > 0 || p.Attempts > 0
		if !p.Connected && !dialedOrFailed {
			continue // a link that was closed for being idle
		}
		l := Link{
			Node: p.ID, Addr: p.Addr, Connected: p.Connected, Since: p.Since, Via: p.Via,
			Queued: p.Queued, Calls: p.Calls, BytesIn: p.BytesIn, BytesOut: p.BytesOut,
		}
		if p.Err != nil && !p.Connected {
			l.Error, l.Unreachable = p.Err.Error(), slices.Contains(unreachable, p.ID)
		}
		links = append(links, l)
	}
	slices.SortFunc(links, func(a, b Link) int { return strings.Compare(a.Node, b.Node) })

	// Ping in parallel. Each goroutine writes only its own element.
	var wait sync.WaitGroup
	for i := range links {
		if l := &links[i]; l.Connected && ctx.Err() == nil {
			wait.Go(func() { l.RoundTrip = c.roundTrip(ctx, l.Node) })
		}
	}
	wait.Wait()
	return links
}

// roundTrip pings a node, and returns 0 only if there is no reply.
func (c *Cluster) roundTrip(ctx context.Context, node string) time.Duration {
	rtt, err := c.kernel.Ping(ctx, node)
	if err != nil {
		return 0
	}
	return max(rtt, time.Nanosecond) // a coarse clock may not have advanced
}

// Links calls [Cluster.Links] on the remote node.
func (o Operator) Links(ctx context.Context) ([]Link, error) {
	return genserver.Call[[]Link](ctx, o.Kernel, o.ref(), cmdLinks, struct{}{})
}
