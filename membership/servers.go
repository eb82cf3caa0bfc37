package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// A Server holds the message statistics of one of a node's GenServers.
type Server struct {
	// Name is the name under which the server is registered.
	Name string `json:"name"`
	// Waiting is the number of messages now in its mailbox.
	Waiting int `json:"waiting"`
	// Handled is the number of messages dispatched, including those for an event that
	// has no handler.
	Handled uint64 `json:"handled"`
	// Failed is the number of handled messages that ended with an error.
	Failed uint64 `json:"failed"`
	// Lost is the number of messages never dispatched, because the mailbox was full,
	// the call expired or the server stopped.
	Lost uint64 `json:"lost"`
	// Crashes is the number of times that the server crashed.
	Crashes uint64 `json:"crashes"`
	// Children is the number of its [genserver.Children]. The other fields include their messages.
	Children int `json:"children,omitempty"`
}

// Servers returns the statistics of this node's GenServers, sorted by name. It includes
// the servers that this package runs, and omits keyed servers; see [genserver.Label].
func (c *Cluster) Servers() []Server {
	var servers []Server
	for _, name := range c.kernel.Names() {
		if genserver.Label(name) != name {
			continue
		}
		if s, ok := genserver.StatsOf(c.kernel, name); ok {
			servers = append(servers, Server{name, s.Waiting, s.Handled, s.Failed, s.Overloads + s.Dropped + s.Expired + s.Shed + s.Unhandled, s.Crashes, s.Children})
		}
	}
	slices.SortFunc(servers, func(a, b Server) int { return strings.Compare(a.Name, b.Name) })
	return servers
}

// Servers calls [Cluster.Servers] on the remote node.
//
// A reply holds at most 65,536 servers and 16 MiB. A node that has more returns its 1,000 busiest, starting
// with the longest mailbox. One further element follows them, whose Name begins with "@", as no server's
// does, and states the number of the others.
func (o Operator) Servers(ctx context.Context) ([]Server, error) {
	return genserver.Call[[]Server](ctx, o.Kernel, o.ref(), cmdServers, struct{}{})
}

const (
	// replyMax is the default of transport.Config.BodyMax, which an operator's kernel has.
	replyMax = 16 << 20

	busiestServers = 1000
)

// fitServers returns the reply of [Operator.Servers] for a node's whole list, which it may reorder.
func fitServers(servers []Server) []Server {
	body, err := wire.AppendBody(nil, servers, nil)
	if err == nil && len(body) <= replyMax {
		return servers
	}

	slices.SortStableFunc(servers, func(a, b Server) int {
		return cmp.Or(cmp.Compare(b.Waiting, a.Waiting), cmp.Compare(b.Handled+b.Lost, a.Handled+a.Lost))
	})
	rest := Server{Name: fmt.Sprintf("@%d more servers", len(servers)-busiestServers)}
	return append(servers[:busiestServers], rest)
}
