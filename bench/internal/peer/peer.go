// Package peer puts this project's ring and every compared library behind one
// interface, so that all run the same workloads in one process.
//
// The adapters follow these rules:
//   - The timed loops Owners and Tops are written out in each adapter and call
//     the library's concrete type, so no interface call is timed.
//   - A library that accepts a hash function gets xxh3, which our ring uses.
//   - A library whose API takes bytes gets the bytes of the key without a copy.
//   - A library that is not a ring keeps its usual table size.
//   - A loop sums the results of its lookups, so that none is dead code.
//   - A library is built through its bulk call if it has one.
package peer

import (
	"fmt"
	"time"
	"unsafe"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
)

// Names of the contenders that have a row of their own.
const (
	OurRing          = "hashring"
	OurMaglev        = "hashring.Maglev"
	GoMaglev         = "go-maglev"
	OurRendezvous    = "hashring.Rendezvous"
	GoRendezvous     = "go-rendezvous"
	ScalarRendezvous = "scalar rendezvous"
)

// A Kind determines whether the goals compare our ring with a contender.
type Kind uint8

const (
	// Ours is this project's ring.
	Ours Kind = iota
	// Ring is a library that places each node on a ring at the requested number of points. The goals compare with this kind.
	Ring
	// Other is a different algorithm, such as rendezvous hashing, or a ring with a fixed number of points. It is shown, but
	// excluded from the goals.
	Other
)

// String returns the kind as tables show it.
func (k Kind) String() string {
	return [...]string{"ours", "ring", "other"}[k]
}

// A Peer is a contender and how to build it.
type Peer struct {
	Name   string // as tables show it
	Module string // module path; empty for our own baselines
	Kind   Kind
	// Bulk is set for a peer that takes all nodes in one call. The others are built node by node.
	Bulk bool
	// NodesMax is the largest number of nodes the peer is built with. 0 means
	// no limit.
	NodesMax int
	// Note describes the peer in the tables.
	Note string
	// New builds the peer with the given number of points per node. A peer that is built node by node checks c between nodes, and
	// returns a [SlowError] if its time is up.
	New func(nodes []string, points int, c Clock) (Placement, error)
}

// A Placement maps keys to nodes.
type Placement interface {
	// Owner returns the node of a key.
	Owner(key string) string
	// Owners looks up every key and returns the sum of the lengths of the
	// answers. It may run in several goroutines at once.
	Owners(keys []string) int
}

// A Replicated placement can also return several nodes for a key.
type Replicated interface {
	// Top returns n distinct nodes for a key.
	Top(key string, n int) []string
	// Tops asks for n nodes for every key and returns the number of answers.
	Tops(keys []string, n int) int
}

// An Adder is a placement that can add a node.
type Adder interface{ Add(id string) error }

// A Remover is a placement that can remove a node.
type Remover interface{ Remove(id string) error }

// A Bounder is a ring with bounded loads.
type Bounder interface {
	// Rounds acquires a node for every key and releases the oldest one, so that the total load stays constant.
	Rounds(keys []string)
}

// A SlowError reports a peer that was not built in time.
type SlowError struct {
	Done, All int // nodes added, and nodes in total
	Took      time.Duration
}

func (e *SlowError) Error() string {
	return fmt.Sprintf("stopped after %.1f s of CPU time with %d of %d nodes added", e.Took.Seconds(), e.Done, e.All)
}

// A Clock limits the CPU time of a build. It does not use wall time, so that a busy machine cannot exclude a contender. The zero
// Clock has no limit.
type Clock struct{ start, limit time.Duration }

// Within returns a Clock that expires after d of CPU time from now.
func Within(d time.Duration) Clock { return Clock{measure.Process.Now(), d} }

// each adds the nodes one by one, and returns a SlowError if c expires first.
func (c Clock) each(nodes []string, add func(id string) error) error {
	for i, id := range nodes {
		if took := measure.Process.Now() - c.start; c.limit > 0 && took > c.limit {
			return &SlowError{i, len(nodes), took}
		}
		if err := add(id); err != nil {
			return err
		}
	}
	return nil
}

// All returns the contenders, ours first.
func All() []Peer {
	return []Peer{
		clusterluckPeer(),
		groupcachePeer(), galaxycachePeer(), serialxPeer(),
		authzedPeer(), stathatPeer(), goZeroPeer(),
		textbookPeer(), lafiklPeer(), buraksezerPeer(),
		ourMaglevPeer(), maglevPeer(),
		jumpPeer(), doublejumpPeer(),
		ourRendezvousPeer(), scalarRendezvousPeer(), rendezvousPeer(),
	}
}

// view returns the bytes of key without copying them. They must not be modified.
func view(key string) []byte { return unsafe.Slice(unsafe.StringData(key), len(key)) }

// A member is a node ID in the form that authzed and buraksezer take.
type member string

func (m member) Key() string    { return string(m) }
func (m member) String() string { return string(m) }
