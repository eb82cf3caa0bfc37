package placement

import (
	"cmp"

	"github.com/clusterluck/clusterluck/vectorclock"
)

// A Kind says what an operation makes of a node.
type Kind uint8

// Kinds of operations.
const (
	Present Kind = iota + 1 // it is in the ring
	Tomb                    // it is not, and the entry remembers that
)

// A Reason says what somebody did.
type Reason uint8

// Reasons of operations: the first four make a node Present, the others a Tomb.
const (
	Inserted Reason = iota + 1 // by another member
	Met                        // joined by itself
	Updated                    // got another weight
	Founded                    // began a ring by itself
	Removed                    // by another member
	Left                       // by itself
	Evicted                    // was down for too long
)

var reasonNames = [...]string{
	Inserted: "inserted", Met: "met", Updated: "updated", Founded: "founded", Removed: "removed", Left: "left", Evicted: "evicted",
}

// String returns what was done, in one word; nothing for 0.
func (r Reason) String() string { return reasonNames[r] }

// kind returns the kind of operations with this reason.
func (r Reason) kind() Kind {
	if r <= Founded {
		return Present
	}
	return Tomb
}

// own reports whether a node came into a ring by itself.
func (r Reason) own() bool { return r == Met || r == Founded }

// A Policy picks one of operations that did not know of each other.
type Policy uint8

// Policies. Each falls back to the operation of the latest time, and where times are
// equal to that of the greatest dot. Under all of them a node that came into a ring by
// itself gives way to whatever others did to it: or one that was removed from a ring
// could bring itself back by founding another, that touches the first one day.
const (
	Latest     Policy = iota // the latest time
	AddWins                  // Present before Tomb
	RemoveWins               // Tomb before Present
)

// An Op is one operation on one id. [Author.Write] clears the fields that say
// nothing for its reason.
type Op struct {
	At       uint64 // hybrid time: 48 bits of Unix milliseconds, 16 of a counter
	Kind     Kind
	Reason   Reason
	Weight   uint16    // of Present; 0 means the default
	Inc      uint32    // of Evicted, with Epoch; here it takes no further memory
	Addr     string    // of Present: where the node was when this was written
	By       string    // id of the member that did it
	Epoch    uint64    // of Evicted: which incarnation was down
	Settings *Settings // of the id [Config]; not to be changed
	More     More      // what else there is to say
}

// Zone returns what the node fails together with, empty if that is not known.
func (op Op) Zone() string { return op.More.Get(FieldZone) }

// Config is the id under which the settings of the cluster are kept. Ids that
// begin with a dollar sign are no nodes.
const Config = "$cfg"

// Settings are what all members must agree on.
type Settings struct {
	Weight          int // of a node that was given none
	Copies          int // of a key
	Layout          string
	PointsPerWeight int
	Policy          Policy
}

// normal returns the operation without what says nothing, so that equal
// operations have one encoding.
func (op Op) normal(id string) Op {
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
		op.More = "" // it would stand where settings do
	}
	return op
}

// compare orders operations with their dots by what a policy prefers. Only equal
// dots are equal. Of the settings that rings began with, those of the ring that began
// first hold: a new node that meets a cluster changes nothing there.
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
