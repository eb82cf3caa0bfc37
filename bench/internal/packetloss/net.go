// Package packetloss gives nodes the sockets of this machine and, if asked to, loses
// what they send.
//
// Loopback loses nothing, and what root could do to it differs from system to
// system. So packets are lost before they are sent, and connections do what TCP
// does about losses: they deliver late. A segment that is lost is sent again after
// 200 ms, then after twice as long, and later writes wait behind it and are coalesced.
// That is the timer of Linux on a short path. Lost acknowledgments and fast retransmit
// are not modeled.
//
// All nodes of a [Net] are in one process. Without losses they have the sockets as
// they are.
package packetloss

import (
	"math"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
)

// A Net is what lies between nodes. Its methods may be called by any number of
// goroutines.
type Net struct {
	rough  bool
	loss   atomic.Uint64 // float64 bits
	cut    atomic.Bool   // nodes of odd index from those of even index
	across atomic.Int64  // when a connection between the two was last opened, unix ns

	mu     sync.Mutex
	byPort map[int]int // the node that has a local port

	sent   atomic.Int64   // bytes of packets, and of streams that are counted as they are written
	stream atomic.Int64   // of these, those of streams
	tcp    []*net.TCPConn // whose bytes the system counts
}

// New returns a network. Only a rough one can lose anything.
func New(rough bool) *Net { return &Net{rough: rough, byPort: make(map[int]int)} }

// SetLoss has each packet and segment lost with a probability.
func (n *Net) SetLoss(p float64) { n.loss.Store(math.Float64bits(p)) }

// Cut parts nodes of odd index from those of even index, or ends that.
func (n *Net) Cut(on bool) {
	if !on {
		n.across.Store(0)
	}
	n.cut.Store(on)
}

// Across returns when the first connection was opened between the two sides since
// the end of the cut, in nanoseconds since 1970; 0 if none was.
func (n *Net) Across() int64 { return n.across.Load() }

// lost draws whether something gets lost between two nodes.
func (n *Net) lost(from, to int) bool {
	if n.cut.Load() && apart(from, to) {
		return true
	}
	p := math.Float64frombits(n.loss.Load())
	return p > 0 && rand.Float64() < p
}

// apart reports whether two nodes are on different sides of a cut.
func apart(a, b int) bool { return a >= 0 && b >= 0 && (a^b)&1 == 1 }

// Sent returns how many bytes all nodes have sent, what streams carry included, and
// how much of it streams have carried that were not open all the time. Headers of
// packets and segments are not in it.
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

// node returns which node has an address; -1 if that is not known.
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

// A Host is the network as one node has it.
type Host struct {
	net  *Net
	node int
}

// Host returns the network of a node.
func (n *Net) Host(node int) *Host { return &Host{n, node} }
