// Package packetloss provides loopback sockets with optional packet loss and partitions.
//
// Loopback loses nothing, and the privileged tools that could change that differ between systems. So this package drops datagrams
// before they are sent, and delays stream data as TCP would. A lost segment is retransmitted after 200 ms, with the timeout
// doubling on each further loss, as on Linux over a short path. Later writes wait behind it and are coalesced. Lost
// acknowledgments and fast retransmit are not modeled.
//
// All nodes of a [Net] are in one process. If faults are disabled, they use the plain sockets.
package packetloss

import (
	"math"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
)

// A Net is the network between the nodes of a process. It is safe for concurrent use.
type Net struct {
	rough  bool
	loss   atomic.Uint64 // float64 bits
	cut    atomic.Bool   // odd and even nodes are partitioned
	across atomic.Int64  // Unix nanoseconds of the first connection across a healed partition

	mu     sync.Mutex
	byPort map[int]int // maps a local port to its node

	sent   atomic.Int64   // bytes of datagrams, and of streams that are counted in Write
	stream atomic.Int64   // bytes of memberlist's short-lived streams
	tcp    []*net.TCPConn // connections whose bytes the kernel counts
}

// New returns a network. Loss and partitions have an effect only if rough is true.
func New(rough bool) *Net { return &Net{rough: rough, byPort: make(map[int]int)} }

// SetLoss sets the probability that a datagram or segment is lost.
func (n *Net) SetLoss(p float64) { n.loss.Store(math.Float64bits(p)) }

// Cut starts or ends a partition between the nodes of odd and of even index.
func (n *Net) Cut(on bool) {
	if !on {
		n.across.Store(0)
	}
	n.cut.Store(on)
}

// Across returns the time of the first connection between the two sides after the partition ended, in Unix nanoseconds, or 0 if
// there was none.
func (n *Net) Across() int64 { return n.across.Load() }

// lost decides whether a packet between two nodes is lost, by the partition or at random.
func (n *Net) lost(from, to int) bool {
	if n.cut.Load() && apart(from, to) {
		return true
	}
	p := math.Float64frombits(n.loss.Load())
	return p > 0 && rand.Float64() < p
}

// apart reports whether two nodes are on different sides of a cut.
func apart(a, b int) bool { return a >= 0 && b >= 0 && (a^b)&1 == 1 }

// Sent returns the total payload bytes that all nodes have sent, and the part of it that short-lived streams carried. It excludes
// IP, TCP and UDP headers.
func (n *Net) Sent() (all, brief int64) {
	brief = n.stream.Load()
	all = n.sent.Load()
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range n.tcp {
		all += written(c)
	}
	return all, brief
}

func (n *Net) owns(port, node int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.byPort[port] = node
}

// node returns the index of the node that owns address a, or -1 if it is unknown.
func (n *Net) node(a net.Addr) int {
	var port int
	switch a := a.(type) {
	case *net.TCPAddr:
		port = a.Port
	case *net.UDPAddr:
		port = a.Port
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if i, ok := n.byPort[port]; ok {
		return i
	}
	return -1
}

// A Host is one node's access to the network.
type Host struct {
	net  *Net
	node int
}

// Host returns the network of a node.
func (n *Net) Host(node int) *Host { return &Host{n, node} }
