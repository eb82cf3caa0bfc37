package actor

import (
	"context"
	"errors"

	"github.com/clusterluck/clusterluck/membership/entity/internal/commit"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A Style is the contract of one sort of handler with the pipeline.
type Style struct {
	// freshness is the state that the handler needs.
	freshness commit.Freshness

	// readOnly forbids changes to the state.
	readOnly bool

	// repeatable marks a handler that its caller runs again if the commit fails. It may see changes
	// that are not durable yet, and its reply waits for a group commit. Its error or panic is a
	// result like any other, whereas the panic of any other handler crashes the server.
	repeatable bool

	// alwaysWrites commits a successful run even if the state is unchanged.
	alwaysWrites bool

	// delivered marks a handler that an outbox calls, as it does a method for a message.
	delivered bool

	// background marks a handler without a caller, which does not keep its entity active.
	background bool
}

// The styles of the handlers that package entity offers.
var (
	Method = Style{freshness: commit.Uncommitted, repeatable: true}
	Alarm  = Style{freshness: commit.Cached, repeatable: true, delivered: true} // its ID must be durable
	View   = Style{freshness: commit.Uncommitted, repeatable: true, readOnly: true}
	Update = Style{freshness: commit.Cached, alwaysWrites: true}
	Read   = Style{freshness: commit.Latest, readOnly: true}
	Peek   = Style{freshness: commit.Recent, readOnly: true}
	Timer  = Style{freshness: commit.Recent, background: true}

	// Rewrite is the style of protocol.RewriteEvent.
	Rewrite = Style{freshness: commit.Uncommitted, repeatable: true, alwaysWrites: true, background: true}
)

// A Handler is one event of an activation.
type Handler struct {
	Style
	stopwatch stopwatch
}

// A Func runs the user code of a handler on the decoded state, and fills in its effects.
type Func = func(ctx context.Context, effects *Effects) error

// Effects lists what a handler has done besides changing the decoded state.
type Effects struct {
	Result   protocol.Result // of a method, a view or an alarm
	Messages []store.Message
	Deleted  bool

	// ID and Since describe the work, as in a dedup.Cause.
	ID    string
	Since store.AlarmTime

	// RanAlarm reports that the handler is that of the alarm with the given index, which was due.
	RanAlarm   bool
	AlarmIndex int

	// Skipped reports that no user code ran, as for an alarm that is not due.
	Skipped bool
}

// A BadRequest is the error of a [Func] that could not decode its request or has refused it, and so ran
// no user code. It also discards the run of a view.
type BadRequest struct{ Err error }

func (e BadRequest) Error() string { return e.Err.Error() }

// ErrAlarmUnchanged fails an alarm's handler that would otherwise run again at once.
var ErrAlarmUnchanged = errors.New("the alarm's handler did not change its time; it must handle everything that is due, or change the state and call Tx.Continue")

var (
	errDeleteInQuery = errors.New("entity: Delete called from a Read or Peek handler")
	errChangeInQuery = errors.New("entity: a read-only handler changed the state")
)
