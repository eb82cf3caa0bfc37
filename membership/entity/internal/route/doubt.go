package route

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// DoubtTime is how long a message in doubt waits for a host that is down, how long the receipt of a detached
// one is kept for its next host, and how long a drain is remembered. An idle entity keeps receipts no longer.
const DoubtTime = 2 * time.Minute

// fateTimeout bounds askFate, during which a message occupies a delivery slot.
const fateTimeout = 2 * time.Second

// A fate tells whether the receipts of a host that is no longer announced still exist.
type fate int

const (
	fateUnknown fate = iota
	fateDrained      // they have followed their keys
	fateCrashed      // the host has been replaced, and no other remembers a drain
)

// mayHaveCrashed reports whether the receipt of an attempt in doubt may have failed to follow its key.
func mayHaveCrashed(d *protocol.Doubt, p *Placement) bool {
	current := p.Hosts[d.Host].Instance.Name
	if current == d.Instance || protocol.ParseInstance(d.Instance).Stored() {
		return false
	}
	if _, down := p.Down[d.Host]; down || d.Down {
		return true
	}
	return current != "" && !d.Survived && !sameProcess(current, d.Instance)
}

// askFate asks the members of p whether the host of an attempt in doubt has drained. An attempt is in doubt if it may
// have taken effect. If it has, that host has kept a receipt in memory, by which a repetition is recognized.
//
// Suppose that the host drains and restarts while the sender is cut off from it. The sender then sees only
// a new instance, exactly as after a crash. But a drain has passed the receipt on, so the message is safe
// to repeat. The other hosts remember a drain for DoubtTime, and one such reply proves it. A crash follows
// only if the host has been replaced and all members reply that they know of no drain.
func (r *Router) askFate(ctx context.Context, p *Placement, d *protocol.Doubt) fate {
	ctx, cancel := context.WithTimeout(ctx, fateTimeout)
	defer cancel()
	var drained, incomplete atomic.Bool
	var wg sync.WaitGroup
	for _, node := range append(p.PeerIDs(), r.cluster.ID()) {
		wg.Go(func() {
			status, err := r.status(ctx, node, protocol.StatusRequest{About: d.Instance})
			switch {
			case status.Drained:
				drained.Store(true)
				cancel() // one such reply is enough
			case err != nil && !errors.Is(err, transport.ErrNoServer): // a node without a host of the kind has nothing to report
				incomplete.Store(true)
			}
		})
	}
	wg.Wait()

	_, replaced := p.Hosts[d.Host] // the node announces a host again
	switch {
	case drained.Load():
		return fateDrained
	case !replaced: // the host may merely be cut off, and may yet drain
		return fateUnknown
	case incomplete.Load() || len(p.DownHosts()) > 0 || p.Stale(): // a member that knows of the drain may not have replied
		return fateUnknown
	}
	return fateCrashed
}

// status calls the kind's host on a node.
func (r *Router) status(ctx context.Context, node string, req protocol.StatusRequest) (protocol.Status, error) {
	return genserver.Call[protocol.Status](ctx, r.cluster.Kernel(), protocol.HostServer(r.kind)+"@"+node, protocol.StatusEvent, req)
}

// awaitInstance returns the instance of the kind's host on a node, which need not be announced. It
// returns "" if there is no reply within DoubtTime.
func (r *Router) awaitInstance(node string) string {
	kernel := r.cluster.Kernel()
	ctx, cancel := context.WithTimeout(context.Background(), DoubtTime)
	defer cancel()
	var backoff flow.Backoff
	for {
		p := r.Placement()
		if _, live := p.Peers[node]; live || node == r.cluster.ID() {
			status, err := r.status(ctx, node, protocol.StatusRequest{})
			if err == nil {
				return status.Instance
			}
		}
		select {
		case <-kernel.Done():
			return ""
		default:
		}
		if !backoff.Wait(ctx, time.Second, p.Outdated) {
			return ""
		}
	}
}
