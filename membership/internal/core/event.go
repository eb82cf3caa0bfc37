package core

import (
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// Errors returned by commands.
var (
	ErrConfig        = problem("config", "invalid configuration")
	ErrTooFewMembers = problem("too-few-members", "too few live members")
	ErrOut           = problem("out", "the node is no longer in the ring")
	ErrSelf          = problem("self", "a node cannot remove itself; use Leave")
	ErrAlone         = problem("alone", "the node is not in a cluster")
	ErrClient        = problem("client", "the node is a client, not a member")
	ErrJoined        = problem("joined", "the node already belongs to a ring")
	ErrLeaving       = problem("leaving", "the node is leaving the ring")
	ErrOtherRing     = problem("other-ring", "the node belongs to another ring")
	ErrFull          = problem("full", "the ring has reached its limit of node IDs, including those of removed nodes")
	ErrRemoved       = problem("removed", "the node was removed from the ring; meet or insert it to add it again")
	ErrUnsigned      = problem("unsigned", "the change requires an operator's signature")
	ErrBehind        = problem("behind", "members are not ready")
	ErrCookie        = problem("cookie", "the cookie cannot be rotated")
	ErrChanged       = problem("changed", "the ring has changed since the plan was made")
	ErrNoAnswer      = problem("no-answer", "the node did not reply")
	ErrCanceled      = problem("given-up", "canceled")
)

// A coded error has a stable code, which identifies it across nodes.
type coded struct{ code, text string }

func problem(code, text string) error { return &coded{code, text} }

func (e *coded) Error() string { return e.text }

// Code returns the error's identifier on the wire.
func (e *coded) Code() string { return e.code }

// An Event reports a change that a node has observed. Events are emitted in order.
type Event struct {
	Kind     EventKind
	Node     string           // the subject
	By       string           // the author of the change; for Entered, Reweighted, Exited, Conflict, Ousted
	Reason   placement.Reason // for the same kinds as By
	Weight   uint16           // for Entered, Reweighted
	Was      uint16           // the previous weight; for Reweighted
	Entry    *placement.Entry // the entry of Node; for the same kinds as By
	Rec      *liveness.Rec    // for Up, Suspected, Down, Departed, Changed
	Old      *liveness.Rec    // the previous record; for Changed
	Settings placement.Settings
	Why      string // human-readable detail
	Topic    string // for Heard
	Body     []byte // for Heard
}

// An EventKind is the type of an [Event].
type EventKind uint8

// The event kinds.
const (
	Entered    EventKind = iota + 1 // Node became a member
	Reweighted                      // Node's weight changed
	Exited                          // Node is no longer a member
	Conflict                        // Entry holds concurrent operations, of which its winner applies
	Ousted                          // this node was removed from the ring, and is standalone
	Left                            // this node left the ring, and is standalone
	Configured                      // the cluster-wide settings changed
	Up                              // Node is alive, again or for the first time
	Suspected                       // Node is unresponsive
	Down                            // Node was declared down
	Departed                        // Node shut down gracefully
	Changed                         // Node's address or metadata changed
	Foreign                         // Node is listed as a member, but is in another ring
	Clash                           // another process has this node's ID
	Heard                           // a broadcast arrived
	Rotated                         // a cookie changed its phase; Why has the details
	Drifted                         // Node's clock is more than a minute from this node's; Why has the offset
	InTime                          // Node's clock is back within tolerance
	Crowded                         // the ID table is three quarters full; Why has the counts
	Unsigned                        // By's change to Node was ignored, because no operator signed it
	Reloaded                        // this node dropped its tables to enter the later epoch of By
)

// announce appends the events of an entry that changed.
func (n *Node) announce(old, cur *placement.Entry, was, is bool, out *Output) {
	_, op := cur.Winner(n.settings.Policy)
	e := Event{Node: cur.Key(), By: op.By, Reason: op.Reason, Weight: op.Weight, Entry: cur}
	if cur.Len() > 1 && (old == nil || old.Len() != cur.Len()) {
		e.Kind = Conflict
		out.Events = append(out.Events, e)
	}
	switch {
	case is && !was:
		e.Kind = Entered
	case was && !is:
		e.Kind = Exited
	case is:
		if old == nil {
			return
		}
		_, before := old.Winner(n.settings.Policy)
		if before.Weight == op.Weight {
			return
		}
		e.Kind, e.Was = Reweighted, before.Weight
	default:
		return
	}
	out.Events = append(out.Events, e)
}

// observe appends the events of a record that changed.
func (n *Node) observe(c liveness.Change, out *Output) {
	e := Event{Node: c.New.Node, Rec: c.New, Why: c.Why}
	switch {
	case c.Old != nil && c.Old.Status == c.New.Status && c.Old.Epoch == c.New.Epoch:
		e.Kind, e.Old = Changed, c.Old
	case c.New.Status == liveness.Alive:
		e.Kind = Up
	case c.New.Status == liveness.Suspect:
		e.Kind = Suspected
	case c.New.Status == liveness.Down:
		e.Kind = Down
	default:
		e.Kind = Departed
	}
	out.Events = append(out.Events, e)
}
