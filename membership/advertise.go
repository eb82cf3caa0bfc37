package membership

import (
	"context"
	"iter"
	"net"
	"strconv"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/addrcheck"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
)

// addrCheckEvery is the number of probe intervals between two checks of the members' advertised
// addresses.
const addrCheckEvery = 5

// checkAddrs checks advertised addresses until ctx ends.
func (c *Cluster) checkAddrs(ctx context.Context) {
	if _, port, err := net.SplitHostPort(c.addr); c.cfg.Network == nil {
		if _, bad := strconv.ParseUint(port, 10, 16); err != nil || bad != nil {
			c.logQueue.Logger().Warn("advertised address is not host:port; other nodes may be unable to dial it", "addr", c.addr, "remedy", addrcheck.Remedy)
		}
	}
	checker := addrcheck.New(c.kernel, c.addr, c.logQueue.Logger())
	var searched *view
	for {
		select {
		case <-time.After(addrCheckEvery * c.cfg.Profile.period()):
		case <-ctx.Done():
			return
		}
		c.gate.Wait()
		v := c.view.Load()
		if v != searched { // the search costs O(members)
			checker.FindShared(v.aliveAddrs(c.cfg.ID))
			c.checkLoopback(ctx, v)
			searched = v
		}
		checker.DialMembers(ctx, v.aliveAddr)
	}
}

// watchLoopback starts the check for a member that listens on loopback by mistake. The kernel must be
// listening. Selected reports whether a subnet has selected the advertised address.
func (c *Cluster) watchLoopback(selected bool) {
	if c.cfg.Client || c.cfg.Network != nil {
		return
	}
	listens := c.cfg.Addr
	if c.cfg.Advertise == "" {
		listens = c.kernel.Addr() // with its name resolved
	}

	machine := addrcheck.Machine{Addrs: net.InterfaceAddrs, Lookup: net.DefaultResolver.LookupNetIP}
	c.loopback = addrcheck.NewLoopback(listens, machine, c.logQueue.Logger())
	if selected {
		c.loopback.CheckSelected(c.addr)
	}
}

// checkLoopback checks the members' addresses in place of the seeds. A node does not dial a seed that
// is a live member, so one that has restored its ring may never dial any.
func (c *Cluster) checkLoopback(ctx context.Context, v *view) {
	if c.loopback == nil || !c.seeds.HasSeeds() {
		return
	}
	for _, addr := range v.aliveAddrs(c.cfg.ID) {
		c.loopback.CheckSeed(ctx, addr)
	}
}

// aliveAddr returns the advertised address of a node, and reports whether it is a member that is
// alive.
func (v *view) aliveAddr(id string) (string, bool) {
	r, ok := v.recs.Get(id)
	if !ok || r.Status != liveness.Alive || !v.has(id) {
		return "", false
	}
	return r.Addr, true
}

// aliveAddrs yields the ID and the advertised address of each member that is alive, except one.
func (v *view) aliveAddrs(except string) iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for e := range v.members {
			addr, alive := v.aliveAddr(e.Key())
			if alive && e.Key() != except && !yield(e.Key(), addr) {
				return
			}
		}
	}
}
