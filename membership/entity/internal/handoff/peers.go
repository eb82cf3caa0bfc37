package handoff

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/transport"
)

// redialMax is the longest interval between the dials of a silent member.
const redialMax = 250 * time.Millisecond

// Peers calls the other hosts of one kind.
type Peers struct {
	kernel   *transport.Kernel
	kind     string
	log      *slog.Logger
	warnings flow.Throttle
}

// NewPeers returns the peers of a kind's host.
func NewPeers(k *transport.Kernel, kind string, log *slog.Logger) *Peers {
	return &Peers{kernel: k, kind: kind, log: log}
}

// server returns the reference of the kind's host server on a node.
func (p *Peers) server(node string) string { return protocol.HostServer(p.kind) + "@" + node }

// warn logs the failure of a call to another host, at most once a minute. It omits the failures
// that are normal while members come and go.
func (p *Peers) warn(peer string, err error) {
	normal := protocol.Retryable(err) || protocol.Unreachable(err) || errors.Is(err, transport.ErrCanceled) || errors.Is(err, transport.ErrClosed)
	if !normal && p.warnings.Allow(time.Minute) {
		p.log.Warn("call to another entity host failed; moves and new keys wait for it", "peer", peer, "err", err)
	}
}

// AwaitExit returns when ctx is done, or when a new dial shows that the process of a node has
// ended. Dialing also finds a node that is back sooner than the transport's backoff would.
func (p *Peers) AwaitExit(ctx context.Context, id string) {
	before, _ := p.kernel.Peer(id)
	var backoff flow.Backoff
	for {
		p.kernel.DialNow(id)
		ping, cancel := context.WithTimeout(ctx, time.Second)
		_, _ = p.kernel.Ping(ping, id) // the outcome of its dial is in the peer
		cancel()
		peer, _ := p.kernel.Peer(id)
		refused := peer.Attempts != before.Attempts && transport.IsConnRefused(peer.Err)
		if refused || !backoff.Wait(ctx, redialMax, nil) {
			return
		}
	}
}
