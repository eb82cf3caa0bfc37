package core

import "fmt"

// Evicted nodes that restart without their disks do not know of their eviction. If they reach each
// other before a member, they form a ring of their own, which no seed search merges with the
// original one. Such a node is a stray.

// ErrStray ends the seed search of a stray at a member of the ring that evicted it.
var ErrStray = fmt.Errorf("this node was evicted, and is in a separate cluster now: %w", ErrRemoved)

// noteStray reports, once per link, that this node is a stray from the ring of a member.
func (n *Node) noteStray(member string, out *Output) {
	if p := n.peers.get(member); p != nil && !p.foreign {
		p.foreign = true
		const why = "its cluster evicted this node, which is in a separate cluster now; meet it to merge the two"
		out.Events = append(out.Events, Event{Kind: Foreign, Node: member, Why: why})
	}
}
