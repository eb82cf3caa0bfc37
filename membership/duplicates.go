package membership

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/transport"
)

// Why a node is turned away whose id another process has.
const (
	codeTaken  = "id-taken" // by a member
	codeSameID = "same-id"  // by that process: package transport says so
)

// peerInstances records, by node ID, which process this node is connected to. It
// distinguishes a restarted node from a second process with the same ID.
type peerInstances struct {
	mu        sync.Mutex
	instances map[string][16]byte
}

func (t *peerInstances) linked(p transport.Peer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.instances == nil {
		t.instances = make(map[string][16]byte)
	}
	t.instances[p.ID] = p.Instance
}

func (t *peerInstances) unlinked(p transport.Peer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.instances[p.ID] == p.Instance {
		delete(t.instances, p.ID)
	}
}

// other reports whether another process with the id of p is connected.
func (t *peerInstances) other(p transport.Peer) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	instance, ok := t.instances[p.ID]
	return ok && instance != p.Instance
}

// admit judges a node that proved that it has the cookie. If another process of its id
// is connected and answers, it is turned away: keys would belong to both. One that was
// killed and started again is let in, since its former self does not answer.
func (c *Cluster) admit(p transport.Peer) error {
	if p.Role != transport.RoleNode {
		return nil
	}
	<-c.ready
	if !c.instances.other(p) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), c.cfg.Profile.period()/2)
	defer cancel()
	if _, err := c.kernel.Ping(ctx, p.ID); err != nil || !c.instances.other(p) {
		return nil
	}
	return &transport.StatusError{Code: codeTaken, Text: fmt.Sprintf("another process is node %q", p.ID)}
}

// turnedAway tells, once, that a member has another process for this node, if that is why
// it could not be dialed. It may not have said who it is.
func (g *gossip) turnedAway(now time.Time, by string, err error) {
	var status *transport.StatusError
	if g.taken || !errors.As(err, &status) || status.Code != codeTaken && status.Code != codeSameID {
		return
	}
	g.taken = true
	g.log.Error("this node was rejected: duplicate node ID", "by", by, "err", status)
	g.events.put(happening{at: now.UnixNano(), kind: core.Clash, node: g.cfg.ID, by: by, why: status.Text})
}
