package core

import (
	"iter"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/merkle"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/membership/internal/replica"
)

// ID returns the node's id.
func (n *Node) ID() string { return n.replica.ID }

// Ring returns the name of the node's ring, empty if it has none.
func (n *Node) Ring() string { return n.replica.Ring.Name }

// Identity returns the ring that the node is in. The caller must not modify it.
func (n *Node) Identity() message.Identity { return n.replica.Ring }

// Epoch returns the node's collection epoch.
func (n *Node) Epoch() *message.Epoch { return n.replica.Epoch }

// Alone reports whether the node is standalone, that is, in no ring.
func (n *Node) Alone() bool { return n.replica.Alone() }

// StaysOut reports whether the node is out of the ring and must not rejoin automatically.
// Unlike [Node.Out], it is false after an eviction from which the node may return.
func (n *Node) StaysOut() bool { return n.Alone() && n.staysOut }

// Barred reports whether the node stays out because a meeting has shown that an earlier run was removed.
func (n *Node) Barred() bool { return n.StaysOut() && n.barred }

// Out reports whether the node is standalone because it left or was removed. After a restart
// without a disk, it is false until a member reports the removal.
func (n *Node) Out() bool { return n.Alone() && (n.staysOut || n.past.Own.Len() > 0) }

// Evicted reports whether the node is [Node.Out] because this run of it was evicted.
func (n *Node) Evicted() bool { return n.Out() && n.evicted }

// Entries returns the placement table, which is empty if the node is alone. The caller may
// keep a Clone.
func (n *Node) Entries() *merkle.Map[*placement.Entry] { return &n.replica.Table.Map }

// KnownTable is [replica.Replica.KnownTable].
func (n *Node) KnownTable() placement.Table { return n.replica.KnownTable() }

// Records returns the liveness table. The caller may keep a Clone.
func (n *Node) Records() *merkle.Map[*liveness.Rec] { return n.replica.Detector.Records() }

// Settings returns the cluster-wide settings.
func (n *Node) Settings() placement.Settings { return n.replica.Settings }

// Members is [replica.Replica.Members].
func (n *Node) Members() iter.Seq[*placement.Entry] { return n.replica.Members() }

// Digest is [replica.Replica.Digest].
func (n *Node) Digest() message.Digest { return n.replica.Digest() }

// Writing is [replica.Replica.Writing].
func (n *Node) Writing() bool { return n.replica.Writing() }

// Loading is [gossip.Gossip.Loading].
func (n *Node) Loading() bool { return n.gossip.Loading() }

// Blockers is [eviction.Collector.Blockers].
func (n *Node) Blockers() []string { return n.collector.Blockers() }

// Sparse is [mesh.Mesh.Sparse].
func (n *Node) Sparse() bool { return n.mesh.Sparse() }

// Isolated is [mesh.Mesh.Isolated].
func (n *Node) Isolated() bool { return n.mesh.Isolated() }

// Overloaded reports whether the node is in a sparse mesh that shows signs of overload.
func (n *Node) Overloaded() bool { return n.replica.Detector.Overloaded() }

// Searching reports whether the node should look up its seeds at short intervals. It
// should while it is isolated, and while members are down or stopped, because those may
// have moved or been replaced. In a ring above Config.MeshLimit some member is always
// down, so there it takes half of them; one side of every split meets that condition.
func (n *Node) Searching() bool {
	missing := n.absent.Len()
	switch {
	case n.StaysOut():
		return false
	case n.mesh.Sparse():
		return 2*missing >= n.replica.Size || n.mesh.Isolated()
	}
	return missing > 0 || n.mesh.Isolated()
}

// SeedFilter returns the filter for the node's current state. It costs O(members).
func (n *Node) SeedFilter() replica.SeedFilter {
	switch {
	case n.StaysOut():
		return replica.NoSeeds()
	case n.Isolated():
		// An isolated node's records may be stale, so they cannot show who is at an address now.
		return replica.SeedFilter{}
	}
	return n.replica.LiveSeeds()
}

// Separate returns a member of another ring that the seeds keep leading to or from, and that cannot
// merge with this one. It returns "" if there is none.
func (n *Node) Separate(now time.Time) string {
	id := n.separation.Node(now)
	if peer := n.mesh.Facts(id); n.replica.Present(id) && peer.Alive && !peer.Forked && !peer.Unrelated {
		return "" // the rings have merged
	}
	return id
}

// Yields reports whether the node has given up its ID to another process.
func (n *Node) Yields() bool { return n.replica.Detector.Yields() }
