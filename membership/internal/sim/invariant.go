package sim

import (
	"fmt"
	"time"
)

// An Invariant is a guarantee to users that must hold under every fault.
type Invariant uint8

// The invariants. CauseFirst has no check of its own. It follows from ledger.check, which
// requires entries to hold exactly the operations that are not superseded.
const (
	None          Invariant = iota
	SameData                // I1: members that have seen the same operations have byte-identical rings
	AgreeSoon               // I2: a change reaches all members within a few periods
	NoReturn                // I3: a superseded operation never reappears
	NothingLost             // I4: a confirmed change survives crashes and partitions, until it is superseded
	Expected                // I5: the ring is the one computed from the operations that are not superseded
	CauseFirst              // I6: an operation wins over those that its author had seen, regardless of clocks
	Fence                   // I7: a removed node learns that it is out, and changes nothing until it is readmitted
	DeadIsDown              // I8: all members soon declare a dead node down
	NoFalseDown             // I9: no member declares a node down whose machine and network work
	Heals                   // I10: the cluster converges by itself after a partition of any length
	Authorship              // I11: each operation and each incarnation has one author and one number, also after a disk was lost or restored
	Codec                   // I12: an entry survives its encoding
	Bounded                 // I13: an idle cluster sends few messages, and its state does not grow
	Events                  // I14: applying the events to the previous state yields the current one
	Answered                // I15: every command completes exactly once
	Delivered               // I16: a broadcast reaches all members that can be reached, once
	IsolatedKnows           // I17: a node that reaches nobody has all others down within [liveness.Config.IsolationBound]
	Discovers               // I18: nodes that can reach each other through their seeds form one cluster within a bound
	Evicts                  // I19: with eviction on, members that stopped gracefully are evicted, however many they are; on a [Platform], so are all dead ones
	RingsApart              // I20: a node of a ring with another name neither stands in for a member nor joins its ring
	BoundedInLoss           // I21: packet loss multiplies the traffic of a sparse mesh by a bounded factor; see [Stress]
	Recovers                // I22: a cluster returns to idle after an overload; see [Stress]
	ClientFollows           // I23: a client converges to the tables of a member, and never enters them
	Collects                // I24: a table holds no tombstone of a node that left or was evicted beyond its retention
	Survives                // I25: unrelated rings both survive a merge; in a fork, no node leaves a side that it knows to be the larger
	NoStray                 // I26: evicted nodes that have formed a ring of their own return, or stop serving
	MeetSucceeds            // I27: a meeting of two healthy members of one ring succeeds
	OneProcess              // I28: of two processes with one ID, the one that the ring admitted last keeps it; after one admission, the earlier
	KeepsZone               // I29: a member is in its configured zone, however it has entered the ring
	KeepsSettings           // I30: a standalone node keeps its settings if other standalone nodes join it
	invariants
)

var invariantNames = [invariants][2]string{
	None:          {"", "nothing is wrong"},
	SameData:      {"I1", "members that received the same operations have the same state"},
	AgreeSoon:     {"I2", "members agree soon after a change"},
	NoReturn:      {"I3", "a superseded operation never reappears"},
	NothingLost:   {"I4", "a confirmed change is never lost"},
	Expected:      {"I5", "the ring reflects only the operations"},
	CauseFirst:    {"I6", "an operation supersedes those that its author had seen"},
	Fence:         {"I7", "a removed node learns of its removal, and changes nothing"},
	DeadIsDown:    {"I8", "all members soon declare a dead node down"},
	NoFalseDown:   {"I9", "a healthy node is never declared down"},
	Heals:         {"I10", "partitions heal by themselves"},
	Authorship:    {"I11", "operation and incarnation numbers are never reused"},
	Codec:         {"I12", "entries are unchanged by encoding and decoding"},
	Bounded:       {"I13", "an idle cluster sends few messages"},
	Events:        {"I14", "events report every change"},
	Answered:      {"I15", "every command completes exactly once"},
	Delivered:     {"I16", "a broadcast reaches every member exactly once"},
	Collects:      {"I24", "expired tombstones are collected"},
	IsolatedKnows: {"I17", "an isolated node soon declares all others down"},
	Discovers:     {"I18", "nodes find each other through their seeds soon"},
	Evicts:        {"I19", "members that are gone are evicted"},
	RingsApart:    {"I20", "rings with different names stay apart"},
	BoundedInLoss: {"I21", "traffic stays bounded under packet loss"},
	Recovers:      {"I22", "a cluster returns to idle after an overload"},
	ClientFollows: {"I23", "a client follows the ring and never enters it"},
	NoStray:       {"I26", "evicted nodes do not stay a cluster of their own"},
	MeetSucceeds:  {"I27", "two healthy members of one ring can meet"},
	OneProcess:    {"I28", "an ID belongs to the first process of its last admission"},
	KeepsZone:     {"I29", "a member is in its configured zone"},
	KeepsSettings: {"I30", "the first node's settings are those of its ring"},
	Survives:      {"I25", "a merge keeps both unrelated rings, and no node knowingly leaves the larger side of a fork"},
}

// String returns the invariant's number and what it says.
func (i Invariant) String() string { return invariantNames[i][0] + ": " + invariantNames[i][1] }

// ID returns the invariant's number, such as I4.
func (i Invariant) ID() string { return invariantNames[i][0] }

// concernsConvergence reports whether a cluster that violates the invariant has failed to reach one
// ring of the right members, and to come to rest in it.
func (i Invariant) concernsConvergence() bool {
	switch i {
	case AgreeSoon, Heals, Bounded, Discovers, Evicts, NoStray:
		return true
	}
	return false
}

// A Failure describes the violation of an invariant in a run.
type Failure struct {
	Family string
	Seed   uint64
	Broke  Invariant
	At     time.Duration
	Text   string
}

func (f *Failure) Error() string {
	return fmt.Sprintf("seed %d after %v: %v: %s", f.Seed, f.At.Round(time.Microsecond), f.Broke, f.Text)
}
