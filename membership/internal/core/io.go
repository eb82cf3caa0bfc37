package core

import (
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/merkle"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// An Output collects what a node wants done. Each input to a [Node] appends to
// the Output that it is given; whoever drives the node carries it out, in the
// order of each list, and may use the memory again.
type Output struct {
	Sends  []Send
	Links  []LinkOp
	Events []Event
	Done   []Done
	Save   *Save // newest state that must be on disk before the node goes on with it; nil if there is none
	Lease  bool  // find out whether this side of a partition holds the lease, and answer with [Node.Leased]
}

// A Send is a message for one node. It is lost if there is no link to it.
type Send struct {
	To  string
	Msg Message
}

// A LinkOp steers the link to a node.
type LinkOp struct {
	Op   LinkVerb
	Node string
	Addr string // of Keep and Dial: where the node is; empty if that is not known here
}

// A LinkVerb says what to do with a link.
type LinkVerb uint8

// What can be done with a link.
const (
	Keep LinkVerb = iota + 1 // dial until there is one, again and again, also after it broke
	Drop                     // send what waits, close it, and do not dial again
	Dial                     // make an attempt now, also at a node that is not kept
)

// A Save is a state to write to disk. [Node.Saved] tells the node that it is
// there. A later Save stands for all before it.
type Save struct {
	Seq   uint64
	State State
}

// A State is what a node takes with it over a restart.
type State struct {
	Ring    string // name of the ring; empty if the node is alone
	Rec     liveness.Rec
	Past    Past
	Entries merkle.Map[*placement.Entry] // empty if the node is alone
	Recs    merkle.Map[*liveness.Rec]    // where the others were
	Era     *Era                         // of Entries
}

// A Ticket names a command that was given to a node.
type Ticket uint64

// A Done says how a command ended.
type Done struct {
	Ticket Ticket
	Err    error
	Acks   int // members that confirmed it; of Leave
}
