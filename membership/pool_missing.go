package membership

// A member cannot tell a pool's request from any other, and its senders may be clients, which no tool
// queries. So a sender tells a member when that lacks the server of a pool's request.

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// missingEvent is the event of the gossip server that takes a missingServer.
const missingEvent = "missing-server"

// missingInterval is the least time between two equal reports. It is well below failureWindow.
const missingInterval = 10 * time.Second

// A missingServer is a server for whose lack a member has refused a request of a pool.
type missingServer struct {
	Pool   string `cbor:"pool"`
	Server string `cbor:"server"`
}

// A missingReport is a missingServer that this node has reported.
type missingReport struct {
	missingServer
	member string
}

// reportMissing tells a member that it has refused a request. It does not block.
func (t *poolTable) reportMissing(member string, m missingServer) {
	if strings.HasPrefix(m.Server, "$") { // such servers start on demand
		return
	}
	if member == t.c.cfg.ID {
		t.noteMissing(m)
		return
	}
	if !t.reported.renew(time.Now(), missingReport{m, member}, missingInterval) {
		return
	}

	// A call, because the loss of a cast would be logged.
	report := genserver.Message{Ref: gossipName + "@" + member, Event: missingEvent, Value: m, Urgent: true}
	go func() { _, _ = genserver.Do[struct{}](t.c.life, t.c.kernel, report) }()
}

// reportDroppedCasts calls reportMissing for the pools through which the casts of a Dropped event were sent.
func (t *poolTable) reportDroppedCasts(e transport.Event) {
	if e.Reason != "no-server" {
		return
	}
	for _, pool := range t.wallet.PoolsOf(e.Node, e.Server) {
		t.reportMissing(e.Node, missingServer{Pool: pool, Server: e.Server})
	}
}

func (t *poolTable) handleMissing(_ context.Context, from genserver.From, m missingServer) (struct{}, error) {
	if from.Role() != transport.RoleNode {
		return struct{}{}, transport.ErrDenied
	}
	t.noteMissing(m)
	return struct{}{}, nil
}

// noteMissing records a report, unless it is mistaken: a handler may have returned the error of another server.
func (t *poolTable) noteMissing(m missingServer) {
	if t.stillMissing(m) {
		t.missing.renew(time.Now(), m, 0)
	}
}

// stillMissing reports whether the node is registered in the pool, and lacks the server.
func (t *poolTable) stillMissing(m missingServer) bool {
	_, running := t.c.kernel.Lookup(m.Server)
	return !running && t.ledger.IsRegistered(m.Pool)
}

// missingServers returns the recent reports that still hold.
func (t *poolTable) missingServers(now time.Time) []missingServer {
	return slices.DeleteFunc(t.missing.recent(now), func(m missingServer) bool { return !t.stillMissing(m) })
}
