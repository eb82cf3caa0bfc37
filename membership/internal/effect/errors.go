package effect

import "fmt"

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

// ErrStray ends the seed search of a stray at a member of the ring that has put it out.
var ErrStray = fmt.Errorf("this node gives up the separate cluster that it has formed: %w", ErrRemoved)

// A Referral is the error of a meeting with a seed that stays out, and names a member to meet instead.
type Referral struct{ Addr string }

func (r *Referral) Error() string { return fmt.Sprintf("%v, and refers to %s", ErrOut, r.Addr) }

// Unwrap returns [ErrOut].
func (r *Referral) Unwrap() error { return ErrOut }

// A coded error has a stable code, which identifies it across nodes.
type coded struct{ code, text string }

func problem(code, text string) error { return &coded{code, text} }

func (e *coded) Error() string { return e.text }

// Code returns the error's identifier on the wire.
func (e *coded) Code() string { return e.code }
