// Package addrcheck warns about addresses at which other nodes cannot dial a member.
//
// The failure detector misses those for as long as the member's own outgoing links stay up.
package addrcheck

import (
	"context"
	"fmt"
	"iter"
	"log/slog"

	"github.com/clusterluck/clusterluck/transport"
)

// Remedy is the attribute "remedy" of each warning about an advertised address.
const Remedy = "give each node a reachable address in --advertise, CLUSTERLUCK_ADVERTISE or Config.Advertise; " +
	"a subnet such as 10.0.9.0/24 selects each node's own"

// tries is the number of checks in a row that an address must fail before it is reported.
const tries = 3

// A Kernel is the part of a [transport.Kernel] that a [Checker] uses.
type Kernel interface {
	Peers() []transport.PeerInfo
	Connect(ctx context.Context, addr string) (id string, err error)
}

// A Checker remembers the results of earlier checks, so that it reports each fault once. It is not
// safe for concurrent use.
type Checker struct {
	kernel   Kernel
	own      string // this node's advertised address
	log      *slog.Logger
	shared   map[string]bool    // members reported for advertising this node's address
	failures map[advertised]int // of connected members; tries once the check is over
}

// An advertised is a member's claim to an address.
type advertised struct{ id, addr string }

// New returns the checker of a node that advertises the address own.
func New(k Kernel, own string, log *slog.Logger) *Checker {
	return &Checker{kernel: k, own: own, log: log}
}

// FindShared reports each member that advertises this node's address, once. members yields the ID
// and the address of each other member that is alive.
func (c *Checker) FindShared(members iter.Seq2[string, string]) {
	shared := make(map[string]bool)
	for id, addr := range members {
		if addr != c.own {
			continue
		}
		shared[id] = true
		if !c.shared[id] {
			c.log.Warn("member advertises this node's address; give each node its own advertised address", "member", id, "addr", addr, "remedy", Remedy)
		}
	}
	c.shared = shared
}

// DialMembers checks that each connected member can be dialed at its advertised address. It warns about an address that
// has failed in several calls in a row. An address that works costs one handshake, and is not checked again. addrOf
// returns the advertised address of a node, and reports whether the node is a member that is alive.
func (c *Checker) DialMembers(ctx context.Context, addrOf func(id string) (string, bool)) {
	// failures counts the failed dials of each address, and checkOver marks one that needs no further dial. The map is
	// built anew, which forgets the members that are no longer connected.
	failures := make(map[advertised]int)
	for _, p := range c.kernel.Peers() {
		addr, alive := addrOf(p.ID)
		if !alive || !p.Connected || p.Role != transport.RoleNode {
			continue
		}
		if addr == c.own { // FindShared reports this fault
			continue
		}
		if p.Via != "" { // the link is relayed, and the event log has already reported that
			continue
		}

		// A link that ends at the advertised address proves the address without a dial.
		claim := advertised{p.ID, addr}
		if c.failures[claim] == checkOver || p.Remote == addr {
			failures[claim] = checkOver
			continue
		}

		err := c.dial(ctx, p.ID, addr)
		if ctx.Err() != nil { // an interrupted dial says nothing about the address
			return
		}
		if err == nil {
			failures[claim] = checkOver
			continue
		}
		failures[claim] = c.failures[claim] + 1
		if failures[claim] == tries {
			c.log.Warn("member cannot be dialed at its advertised address", "member", p.ID, "addr", addr, "err", err, "remedy", Remedy)
		}
	}
	c.failures = failures
}

// checkOver is the count of failures of an address that is not dialed again. The last failed try reaches that count,
// and an address that works is given it.
const checkOver = tries

// dial returns an error unless the member answers at addr.
func (c *Checker) dial(ctx context.Context, member, addr string) error {
	id, err := c.kernel.Connect(ctx, addr)
	if err == nil && id != member {
		return fmt.Errorf("the address belongs to node %q", id)
	}
	return err
}
