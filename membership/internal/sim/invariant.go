package sim

import (
	"fmt"
	"time"
)

// An Invariant is something that users are promised, and that must hold whatever
// goes wrong.
type Invariant uint8

// The promises. CauseFirst has no check of its own: it follows where entries hold just what
// nothing replaced, which ledger.check sees to.
const (
	None          Invariant = iota
	SameData                // I1: members that heard of the same operations have the same ring, to the byte
	AgreeSoon               // I2: a change is everywhere after a few periods
	NoReturn                // I3: what an operation replaced never comes back
	NothingLost             // I4: what a command confirmed stays, over crashes and partitions, until another operation replaces it
	Expected                // I5: the ring is what one gets on paper from the operations that none replaced
	CauseFirst              // I6: who saw an operation and did another wins over it, whatever the clocks say
	Fence                   // I7: a removed node learns that it is out, and changes nothing in the ring until it is let in again
	DeadIsDown              // I8: everybody soon knows of a node that died
	NoFalseDown             // I9: nobody takes a node for dead whose machine and network work
	Heals                   // I10: after a partition, however long, everybody finds together again without help
	Authorship              // I11: each operation and each incarnation has one author and one number, also after a disk was lost or restored
	Codec                   // I12: an entry survives its encoding
	Bounded                 // I13: an idle cluster says little, and what is kept does not grow by itself
	Events                  // I14: who applies the events to what was before has what is now
	Answered                // I15: every command ends, and does so once
	Delivered               // I16: a broadcast reaches all members that can be reached, once
	IsolatedKnows           // I17: a node that reaches nobody has all others down within [liveness.Config.IsolationBound]
	Discovers               // I18: nodes that can reach each other through their seeds form one cluster within a bound
	Evicts                  // I19: with eviction on, members that stopped gracefully are evicted, however many they are
	RingsApart              // I20: a node of a ring with another name neither stands in for a member nor joins its ring
	invariants
)

var invariantNames = [invariants][2]string{
	None:          {"", "nothing is wrong"},
	SameData:      {"I1", "members that heard of the same operations have the same data"},
	AgreeSoon:     {"I2", "members agree soon after a change"},
	NoReturn:      {"I3", "what was replaced does not come back"},
	NothingLost:   {"I4", "what was confirmed is not lost"},
	Expected:      {"I5", "the ring is what follows from the operations"},
	CauseFirst:    {"I6", "a later operation wins over those that its author knew"},
	Fence:         {"I7", "a removed node learns of it, and changes nothing"},
	DeadIsDown:    {"I8", "a node that died is down for everybody soon"},
	NoFalseDown:   {"I9", "a node that works is not taken for dead"},
	Heals:         {"I10", "partitions heal by themselves"},
	Authorship:    {"I11", "numbers of operations and incarnations are used once"},
	Codec:         {"I12", "entries survive their encoding"},
	Bounded:       {"I13", "an idle cluster says little"},
	Events:        {"I14", "events tell the whole story"},
	Answered:      {"I15", "every command ends, once"},
	Delivered:     {"I16", "a broadcast is heard by all members, once"},
	IsolatedKnows: {"I17", "a node that reaches nobody has all others down soon"},
	Discovers:     {"I18", "nodes find each other through their seeds soon"},
	Evicts:        {"I19", "members that stopped gracefully are evicted"},
	RingsApart:    {"I20", "rings with different names stay apart"},
}

// String returns the invariant's number and what it says.
func (i Invariant) String() string { return invariantNames[i][0] + ": " + invariantNames[i][1] }

// ID returns the invariant's number, such as I4.
func (i Invariant) ID() string { return invariantNames[i][0] }

// A Failure says which promise a run broke, when, and how that showed.
type Failure struct {
	Seed  uint64
	Broke Invariant
	At    time.Duration
	Text  string
}

func (f *Failure) Error() string {
	return fmt.Sprintf("seed %d after %v: %v: %s", f.Seed, f.At.Round(time.Microsecond), f.Broke, f.Text)
}
