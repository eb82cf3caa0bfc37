package membership

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/transport"
)

const (
	// addrCheckEvery is the number of probe intervals between two checks of the members'
	// advertised addresses.
	addrCheckEvery = 5

	// addrCheckTries is the number of checks in a row that an address must fail before it
	// is reported.
	addrCheckTries = 3
)

// An addrChecker warns about advertised addresses that do not lead to their members. The
// failure detector misses those for as long as the member's own outgoing links stay up.
type addrChecker struct {
	*Cluster
	seen     *view              // the last view searched for this node's address
	shared   map[string]bool    // members reported for advertising this node's address
	failures map[advertised]int // of connected members; addrCheckTries once the check is over
}

// An advertised is a member's claim to an address.
type advertised struct{ id, addr string }

// checkAddrs checks advertised addresses until ctx ends.
func (c *Cluster) checkAddrs(ctx context.Context) {
	if _, port, err := net.SplitHostPort(c.addr); c.cfg.Network == nil {
		if _, bad := strconv.ParseUint(port, 10, 16); err != nil || bad != nil {
			c.log.Warn("advertised address is not host:port; other nodes may be unable to dial it", "addr", c.addr)
		}
	}
	a := addrChecker{Cluster: c}
	for {
		select {
		case <-time.After(addrCheckEvery * c.cfg.Profile.period()):
			c.gate.Wait()
			a.findShared()
			a.dialMembers(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// findShared reports each live member that advertises this node's address, once.
func (a *addrChecker) findShared() {
	v := a.view.Load()
	if v == a.seen {
		return
	}
	shared := make(map[string]bool)
	for e := range v.members {
		r, ok := v.recs.Get(e.Key())
		if !ok || r.Addr != a.addr || r.Node == a.cfg.ID || r.Status != liveness.Alive {
			continue
		}
		if shared[r.Node] = true; !a.shared[r.Node] {
			a.log.Warn("member advertises this node's address; give each node its own advertised address", "member", r.Node, "addr", r.Addr)
		}
	}
	a.seen, a.shared = v, shared
}

// dialMembers dials the advertised address of each live, connected member whose link does
// not already prove it. An address costs one handshake if it works.
func (a *addrChecker) dialMembers(ctx context.Context) {
	v, failures := a.view.Load(), make(map[advertised]int)
	for _, p := range a.kernel.Peers() {
		r, ok := v.recs.Get(p.ID)
		if !ok || !p.Connected || p.Role != transport.RoleNode || r.Status != liveness.Alive || r.Addr == a.addr || !v.has(p.ID) {
			continue
		}
		if p.Via != "" { // already reported as relayed
			continue
		}
		claim := advertised{p.ID, r.Addr}
		n := a.failures[claim]
		if n == addrCheckTries || p.Remote == r.Addr {
			failures[claim] = addrCheckTries
			continue
		}
		id, err := a.kernel.Connect(ctx, r.Addr)
		if err == nil && id != p.ID {
			err = fmt.Errorf("the address belongs to node %q", id)
		}
		switch n++; {
		case ctx.Err() != nil:
			return
		case err == nil:
			n = addrCheckTries
		case n == addrCheckTries:
			a.log.Warn("member cannot be dialed at its advertised address", "member", p.ID, "addr", r.Addr, "err", err)
		}
		failures[claim] = n
	}
	a.failures = failures
}
