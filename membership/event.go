package membership

import (
	"context"
	"iter"
	"runtime/debug"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

// An EventKind is the type of an [Event].
type EventKind string

// Event kinds. Node, By and Why below are fields of [Event].
const (
	// Entered reports that Node was added to the ring. Another node has [StatusUnheard] until
	// an event reports its status, which follows at once if the status is known.
	Entered EventKind = "entered"
	// Reweighted reports that the weight of Node changed.
	Reweighted EventKind = "reweighted"
	// Exited reports that Node left the ring or was removed from it.
	Exited EventKind = "exited"
	// Conflict reports concurrent changes to Node. The event describes the winning
	// change; see [Policy].
	Conflict EventKind = "conflict"
	// Ousted reports that another member removed this node, which is now standalone. It
	// stands for the exit of every other member, for which there is no Exited event.
	Ousted EventKind = "ousted"
	// Left reports that this node left the ring, and is now standalone. Like Ousted, it
	// stands for the exit of every other member.
	Left EventKind = "left"
	// Configured reports that the cluster-wide settings changed. See
	// [Cluster.Settings].
	Configured EventKind = "configured"
	// Up reports that Node is alive, for the first time or again. Its address and metadata
	// may have changed too: a new status or a restart yields no Changed event.
	Up EventKind = "up"
	// Suspected reports that some member suspects Node of having failed.
	Suspected EventKind = "suspected"
	// Down reports that Node was declared down. It stays in the ring until it is
	// removed; see [Eviction].
	Down EventKind = "down"
	// Stopped reports that Node shut down gracefully. Like a member that is down, it
	// stays in the ring.
	Stopped EventKind = "stopped"
	// Changed reports that the address or metadata of Node changed, and Change says how.
	// A node emits it about itself only when it starts or stops hosting a kind of entity,
	// or joins or leaves a [Pool].
	Changed EventKind = "changed"
	// Foreign reports that Node is in another cluster. Why gives one of these causes:
	//   - This ring lists Node too. Merge the two with [Cluster.Meet], or remove Node.
	//   - Both sides of a partition have evicted each other. Merge them with Meet.
	//   - The cluster of Node has evicted or removed this node, which now leaves the separate
	//     ring that it has formed. Call Meet to add it again.
	Foreign EventKind = "foreign"
	// Crowded reports that three quarters of the ring's 65,536 node IDs are taken. The
	// IDs of former members count until they are forgotten; see Config.ForgetAfter. While
	// members delay that, the event repeats every 600 probe intervals, and Why names them.
	Crowded EventKind = "crowded"
	// Clash reports that another process is using this node's ID.
	Clash EventKind = "clash"
	// Rotated reports that the cluster switched to another cookie, or dropped one. Why
	// lists the cookie IDs.
	Rotated EventKind = "rotated"
	// Drifted reports that the clock of Node differs from this node's by more than a
	// minute. Either clock may be the wrong one.
	Drifted EventKind = "drifted"
	// InTime reports that the clock skew reported by Drifted has fallen to 30 seconds
	// or less.
	InTime EventKind = "in-time"
	// Unsigned reports that this node ignored a change that By made to Node, because it
	// lacks an operator's signature.
	Unsigned EventKind = "unsigned"
	// Message delivers a message that Node sent with [Cluster.Broadcast].
	Message EventKind = "message"
	// Unsaved reports that the node failed to save its state. It keeps running, but
	// changes made through it fail until it can save again.
	Unsaved EventKind = "unsaved"
	// Saved reports the first successful save after Unsaved.
	Saved EventKind = "saved"
	// Discarded reports that this node lost Count states of the kind of entity EntityKind.
	// Why gives the cause.
	Discarded EventKind = "discarded"
	// StoreFailed reports that this node cannot use the store of its entities. Why gives the cause.
	// An outage has one such event on each node, however many kinds it affects.
	StoreFailed EventKind = "store-failed"
	// StoreRecovered reports that all kinds on this node can use their store again.
	StoreRecovered EventKind = "store-recovered"
	// ReplicatedCreated reports that a replicated store was created, with this node as a member. Why names the
	// store, its copies and its nodes.
	ReplicatedCreated EventKind = "replicated-created"
	// ReplicatedMoving reports that a replicated store of this node has begun a handoff, or has changed the
	// target of one. Why names the store and that target.
	ReplicatedMoving EventKind = "replicated-moving"
	// ReplicatedMoved reports the end of a handoff. Why names the store, its copies and its nodes.
	ReplicatedMoved EventKind = "replicated-moved"
	// ReplicatedDamaged reports that a replicated store has found damage on this node. Why names the store and the damage.
	ReplicatedDamaged EventKind = "replicated-damaged"
	// ReplicatedRepaired reports the end of its repair. Why names the store, and says whether anything was lost.
	ReplicatedRepaired EventKind = "replicated-repaired"
	// Relayed reports that the connection to Node now passes through the member By,
	// because the direct path is broken. See Config.NoRelay.
	Relayed EventKind = "relayed"
	// Unreachable reports that Node is alive, but that this node has failed to connect
	// to it for ten probe intervals, directly and through other members. Why is the
	// last error.
	Unreachable EventKind = "unreachable"
	// Direct reports a direct connection to Node after Relayed or Unreachable.
	Direct EventKind = "direct"
	// Resync reports that the events numbered From through Seq are lost, because the
	// reader fell behind or the node restarted. Reread the current state, for example
	// with [Cluster.Members].
	Resync EventKind = "resync"
)

// An Event reports a change that this node has observed. Fields that do not apply to
// its Kind are zero.
type Event struct {
	// Seq is the event's sequence number. Each process numbers its events consecutively
	// from 1.
	Seq uint64 `json:"seq"`
	// Time is when this node observed the event.
	Time time.Time `json:"time"`
	// Kind is the type of the event.
	Kind EventKind `json:"kind"`
	// Node is the ID of the node that the event is about.
	Node string `json:"node,omitempty"`
	// By is the ID of the member that made the change, or of the relay.
	By string `json:"by,omitempty"`
	// Reason is the cause of a ring change, with the values of Operation.Reason.
	Reason string `json:"reason,omitempty"`
	// Weight is the weight of Node after a ring change.
	Weight int `json:"weight,omitempty"`
	// Was is the previous weight in a Reweighted event.
	Was int `json:"was,omitempty"`
	// Why is a human-readable explanation. Its wording may change.
	Why string `json:"why,omitempty"`
	// Topic is the topic of a Message event.
	Topic string `json:"topic,omitempty"`
	// Body is the payload of a Message event. All readers share it, and must not modify
	// it.
	Body []byte `json:"body,omitempty"`
	// From is the sequence number of the first lost event in a Resync event.
	From uint64 `json:"from,omitempty"`
	// EntityKind is the kind of entity in a Discarded event.
	EntityKind string `json:"entity_kind,omitempty"`
	// Count is the number of lost states in a Discarded event.
	Count int `json:"count,omitempty"`
	// Change describes a Changed event, as in "started hosting board". Its wording may change.
	Change string `json:"change,omitempty"`
}

// Events returns an iterator over the events that occur after the call, in the order in
// which this node observes them. Iteration stops when ctx ends or the node is closed.
//
// The events reproduce the other nodes in [Cluster.Members]. [Up], [Suspected], [Down], [Stopped]
// and [Changed] name another node only between its [Entered] and its exit, although it may have
// exited by the time of reading. No event reports a change of zone, or a new address for a member
// in [StatusUnheard]; use [Cluster.RingChanges] or [Cluster.Updated].
//
// Sequence numbers are consecutive. A slow reader never blocks the node: if it falls
// behind by more than 4,096 events or 8 MiB of broadcasts, it receives one [Resync]
// event in place of those it missed.
func (c *Cluster) Events(ctx context.Context) iter.Seq[Event] {
	return c.EventsSince(ctx, c.events.newest())
}

// EventsSince is like [Cluster.Events], but starts after the event numbered seq. Pass 0
// to start with the first event. The first events report the members that the node has restored
// from Config.Dir.
//
// Numbering starts again at 1 in each process. If seq is greater than the newest
// event's number, as it may be after a restart, the iterator yields a [Resync] event
// and then all retained events.
func (c *Cluster) EventsSince(ctx context.Context, seq uint64) iter.Seq[Event] {
	return func(yield func(Event) bool) {
		for ctx.Err() == nil {
			e, more, ok := c.events.after(seq)
			if ok {
				if seq = e.Seq; !yield(e) {
					return
				}
				continue
			}
			if more == nil {
				return
			}
			select {
			case <-more:
			case <-ctx.Done():
			}
		}
	}
}

// eventTap returns the function that passes the kernel's events to Config.OnEvent, or nil
// if that is not set.
func (c *Cluster) eventTap() func(transport.Event) {
	if c.cfg.OnEvent == nil {
		return nil
	}
	return func(e transport.Event) {
		if e.Server == gossipName { // such losses are routine, and gossip repairs them
			return
		}
		defer func() {
			if p := recover(); p != nil {
				<-c.ready // for c.kernel
				c.kernel.FailureLogger().Error("Config.OnEvent panicked", "panic", p, "stack", string(debug.Stack()))
			}
		}()
		c.cfg.OnEvent(e)
	}
}
