package history

import (
	"fmt"
	"time"
)

// A Promise is an invariant that must hold under any faults. IDs that begin with I match
// the invariants of the cluster simulator.
type Promise struct{ ID, Text string }

// The invariants.
var (
	NoReturn    = Promise{"I3", "a superseded change never reappears"}
	NothingLost = Promise{"I4", "a confirmed change is never lost"}
	Expected    = Promise{"I5", "the ring reflects only the operations: no failure moves a key"}
	Fence       = Promise{"I7", "a removed node learns of its removal"}
	DeadIsDown  = Promise{"I8", "all members soon declare a dead node down"}
	NoFalseDown = Promise{"I9", "a healthy node is never declared down"}
	Heals       = Promise{"I10", "the cluster converges without intervention"}
	Bounded     = Promise{"I13", "a node's memory and open files stay bounded"}
	Answered    = Promise{"I15", "a healthy node executes and answers every request"}

	Counted = Promise{"C1", "an acknowledged increment is not lost"}
	Once    = Promise{"C2", "no increment is applied twice or without a request"}
	OwnWord = Promise{"C3", "every reply matches its call"}
	Lives   = Promise{"C4", "a node never exits unexpectedly, and restarts from its saved state"}
)

// String returns the invariant's ID and text.
func (p Promise) String() string { return p.ID + ": " + p.Text }

// A Violation is one failure of an invariant.
type Violation struct {
	Promise Promise
	At      time.Duration // the time in the history
	Text    string
}

// String returns the time, the invariant and the details of the violation.
func (v Violation) String() string {
	return fmt.Sprintf("%.3f s: %v: %s", v.At.Seconds(), v.Promise, v.Text)
}
