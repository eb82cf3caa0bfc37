package report

import (
	"context"
	"strings"

	"github.com/clusterluck/clusterluck/membership"
)

// ServersOf returns a node's GenServers. If the node has cut that list, it also returns a sentence about that.
func ServersOf(ctx context.Context, o membership.Operator) (servers []membership.Server, cut string, err error) {
	servers, err = o.Servers(ctx)
	servers, cut = splitServers(servers)
	return servers, cut, err
}

func splitServers(reply []membership.Server) (servers []membership.Server, cut string) {
	last := len(reply) - 1
	if last < 0 {
		return reply, ""
	}
	rest, isCut := strings.CutPrefix(reply[last].Name, "@")
	if !isCut {
		return reply, ""
	}
	return reply[:last], "the list is cut: it has the busiest servers, and omits " + rest
}
