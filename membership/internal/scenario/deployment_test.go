package scenario_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
)

// A seeding is the way in which the processes of a deployment find each other.
type seeding string

const (
	seedList    seeding = "a list"
	soleSeed    seeding = "one node"
	laggingName seeding = "a name that lags"
	virtualSeed seeding = "a virtual address"
)

const (
	virtualAddr = "virtual:7022"
	nameLag     = 30 * time.Second // as long as Kubernetes caches a record
)

// A deployment assigns addresses to the processes in its slots, and connects their dials. An address
// that a slot has given up drops all packets.
type deployment struct {
	seeding    seeding
	pairsUntil time.Time // until then, the virtual address connects the slots in pairs, as chance may do
	spelling   uint64    // selects the spellings of the advertised addresses; 0 leaves them as they are

	mu     sync.Mutex
	dice   *rand.Rand
	slots  []slot
	leases []lease // all addresses that have been assigned, in order
}

// A slot is the place of one member.
type slot struct {
	id    string
	lease int                 // its address, in deployment.leases
	node  *membership.Cluster // nil until the first start
}

// A lease is the time for which a slot has had an address.
type lease struct {
	addr         string
	since, until time.Time // until is zero while it lasts
}

func newDeployment(how seeding, members int, seed uint64) *deployment {
	d := &deployment{seeding: how, dice: rand.New(rand.NewPCG(seed, 1))}
	for i := range members {
		d.slots = append(d.slots, slot{id: fmt.Sprint("n", i+1), lease: d.newLeaseLocked()})
	}
	return d
}

func (d *deployment) newLeaseLocked() int {
	d.leases = append(d.leases, lease{addr: fmt.Sprintf("ip%d:7022", len(d.leases)+1), since: time.Now()})
	return len(d.leases) - 1
}

// fixed returns the number of slots whose addresses are in every configuration.
func (d *deployment) fixed() int { return map[seeding]int{seedList: 3, soleSeed: 1}[d.seeding] }

// slotOf returns the slot of a member. Only the test's goroutine changes the IDs, and may call it.
func (d *deployment) slotOf(id string) int {
	return slices.IndexFunc(d.slots, func(s slot) bool { return s.id == id })
}

// move gives a slot to the process id, at a new address unless the slot is a seed.
func (d *deployment) move(at int, id string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := &d.slots[at]
	s.id = id
	if at >= d.fixed() {
		d.leases[s.lease].until = time.Now()
		s.lease = d.newLeaseLocked()
	}
}

// started adds a process to the backends of the virtual address.
func (d *deployment) started(c *membership.Cluster) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.slots[d.slotOf(c.ID())].node = c
}

// configure gives a node its address, its seeds and its view of the network.
func (d *deployment) configure(c *membership.Config) {
	c.Network = deployedNetwork{c.Network, d, max(d.slotOf(c.ID), 0)}
	if !c.Client {
		c.Advertise = d.spell(d.slots[d.slotOf(c.ID)].lease)
	}

	c.Join, c.Discover = nil, nil
	for _, l := range d.leases[:d.fixed()] {
		c.Join = append(c.Join, l.addr)
	}
	switch d.seeding {
	case laggingName:
		c.Discover = d.lookUp
	case virtualSeed:
		c.Join = []string{virtualAddr}
	}
}

// lookUp returns the addresses of all slots, as they were up to nameLag ago.
func (d *deployment) lookUp(context.Context) (addrs []string, _ error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, l := range d.leases {
		then := time.Now().Add(-time.Duration(d.dice.Int64N(int64(nameLag))))
		if l.since.Before(then) && (l.until.IsZero() || l.until.After(then)) {
			addrs = append(addrs, l.addr)
		}
	}
	return addrs, nil
}

// route returns the listener to which addr leads from a slot. It is empty if the connection is refused.
func (d *deployment) route(from int, addr string) (listener string, silent bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	addr = d.unspellLocked(addr)
	var backends []string
	for _, s := range d.slots {
		if d.leases[s.lease].addr == addr {
			return s.id + ":7022", false
		}
		if s.node != nil && isRunning(s.node) {
			backends = append(backends, s.id+":7022")
		}
	}

	switch {
	case addr != virtualAddr:
		return addr, slices.ContainsFunc(d.leases, func(l lease) bool { return l.addr == addr })
	case time.Now().Before(d.pairsUntil):
		return d.slots[(from^1)%len(d.slots)].id + ":7022", false
	case len(backends) == 0:
		return "", false
	}
	return pick(d.dice, backends...), false
}

// A deployedNetwork is one process's view of the addresses of a deployment.
type deployedNetwork struct {
	transport.Network
	deployment *deployment
	slot       int // 0 on a client
}

func (n deployedNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	listener, silent := n.deployment.route(n.slot, addr)
	switch {
	case silent:
		<-ctx.Done()
		return nil, &net.OpError{Op: "dial", Err: ctx.Err()}
	case listener == "":
		return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	}
	return n.Network.Dial(ctx, listener)
}
