package placement

import (
	"cmp"

	"github.com/clusterluck/clusterluck/vectorclock"
)

// A Kind is the effect of an operation on a node's membership.
type Kind uint8

// Kinds of operations.
const (
	Present Kind = iota + 1 // the node is in the ring
	Tomb                    // the node is out; the operation is a tombstone
)

// A Reason is the cause of an operation.
type Reason uint8

// Reasons of operations: the first four make a node Present, the others a Tomb.
const (
	Inserted Reason = iota + 1 // by another member
	Met                        // joined by itself
	Updated                    // got another weight
	Founded                    // founded a ring
	Removed                    // by another member
	Left                       // by itself
	Evicted                    // was down for too long
)

var reasonNames = [...]string{
	Inserted: "inserted", Met: "met", Updated: "updated", Founded: "founded", Removed: "removed", Left: "left", Evicted: "evicted",
}

// String returns the reason as one word, or "" for 0.
func (r Reason) String() string { return reasonNames[r] }

// kind returns the kind of operations with this reason.
func (r Reason) kind() Kind {
	if r <= Founded {
		return Present
	}
	return Tomb
}

// own reports whether the reason is a node's own entry into a ring.
func (r Reason) own() bool { return r == Met || r == Founded }

// A Policy selects the winner among concurrent operations.
type Policy uint8

// The policies. Each breaks ties by the latest time, and then by the greatest dot. Under all
// of them a node's own join loses to any other concurrent operation. Otherwise a removed node
// could restore itself by founding another ring that later merges with the first.
const (
	Latest     Policy = iota // the latest time
	AddWins                  // Present before Tomb
	RemoveWins               // Tomb before Present
)

// An Op is one operation on one ID. [Author.Write] clears the fields that do not apply to its
// reason.
type Op struct {
	At       uint64 // hybrid time: 48 bits of Unix milliseconds, 16 of a counter
	Kind     Kind
	Reason   Reason
	Weight   uint16    // of Present; 0 means the default
	Inc      uint32    // of Evicted, with Epoch; placed here to fill padding
	Addr     string    // of Present: the node's address at the time
	By       string    // the ID of the member that wrote it
	Epoch    uint64    // of Evicted: which incarnation was down
	Settings *Settings // of the ID [Config]; must not be modified
	More     More      // optional fields
}

// Zone returns the node's failure domain, or "" if it is unknown.
func (op Op) Zone() string { return op.More.Get(FieldZone) }

// Config is the ID of the entry that holds the cluster's settings. IDs that begin with a
// dollar sign are reserved, and are not nodes.
const Config = "$cfg"

// Settings holds the parameters on which all members must agree.
type Settings struct {
	Weight          int // the default node weight
	Copies          int // the replication factor
	Layout          string
	PointsPerWeight int
	Policy          Policy
}

// normal returns op with its inapplicable fields cleared, so that equal operations have one
// encoding.
func (op Op) normal(id string) Op {
	// The reason determines the kind. An operation without a reason gets the usual one of its kind.
	switch {
	case op.Reason != 0:
		op.Kind = op.Reason.kind()
	case op.Kind == Tomb:
		op.Reason = Removed
	default:
		op.Kind, op.Reason = Present, Inserted
	}

	if op.Kind == Tomb {
		op.Weight, op.Addr = 0, ""
	}
	if op.Kind == Tomb || !IsNode(id) {
		op.More = op.More.With(FieldZone, "")
	}
	if op.Reason != Evicted {
		op.Epoch, op.Inc = 0, 0
	}
	if id != Config || op.Kind == Tomb {
		op.Settings = nil
	}
	if id == Config && op.Kind == Present && op.Settings == nil {
		op.More = "" // parseOp would decode the optional fields as the missing settings
	}
	return op
}

// compare orders two operations by the policy's preference, and returns 0 only for equal dots.
// Among the founding settings of merged rings the oldest win, so that a new node does not
// change the settings of the cluster that it meets.
func (p Policy) compare(d vectorclock.Dot, a Op, e vectorclock.Dot, b Op) int {
	if a.Reason.own() != b.Reason.own() {
		if b.Reason.own() {
			return 1
		}
		return -1
	}
	if a.Kind != b.Kind && p != Latest {
		if (a.Kind == Present) == (p == AddWins) {
			return 1
		}
		return -1
	}
	if a.Settings != nil && a.Reason == Founded && b.Reason == Founded {
		a, b, d, e = b, a, e, d
	}
	return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(d.Actor, e.Actor), cmp.Compare(d.Count, e.Count))
}
