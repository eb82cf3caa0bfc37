package protocol

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

// This file holds the ways in which a receiver defers a message or an alarm.

// A TurnRequest asks a host for a turn to run a message or an alarm; see package gate. The reply comes
// when the turn is granted. The sender chooses the ticket, so that it can forfeit a turn whose reply
// it has not waited for.
type TurnRequest struct {
	Key     []byte `cbor:"1,keyasint,omitempty"`
	Ticket  uint64 `cbor:"2,keyasint"`
	Urgent  bool   `cbor:"3,keyasint,omitempty"` // the message is in doubt, and its receipt expires soon
	Forfeit bool   `cbor:"4,keyasint,omitempty"`
}

// noTurnMark is the data of [NoTurn].
const noTurnMark = "$turn"

// ErrNoTurn is the error that a sender makes of [NoTurn].
var ErrNoTurn = errors.New("the kind is at its MaxDeliveries or MaxRate")

// NoTurn returns the refusal of a delivery that needs a turn. It has the code of [ErrShed], so that the
// sender repeats the delivery without counting an attempt.
func NoTurn() error {
	return &genserver.Error{Code: CodeOf(ErrShed), Text: ErrNoTurn.Error(), Data: []byte(noTurnMark)}
}

// IsNoTurn reports whether err wraps the result of [NoTurn].
func IsNoTurn(err error) bool {
	remote, ok := errors.AsType[*genserver.Error](err)
	return ok && remote != nil && string(remote.Data) == noTurnMark
}

const (
	// MaxRetryAfter limits the delay of [RetryAfter].
	MaxRetryAfter = 365 * 24 * time.Hour

	retryAfterCode = "entity-retry-after"
)

// RetryAfter returns the error by which a handler asks for its next run.
func RetryAfter(d time.Duration) error {
	d = min(max(d, 0), MaxRetryAfter)
	return retryAfter{&genserver.Error{Code: retryAfterCode, Text: fmt.Sprint("retry after ", d), Data: binary.AppendUvarint(nil, uint64(d))}}
}

// A retryAfter is the result of [RetryAfter]. Its type lets errors.As find it behind other errors with codes.
type retryAfter struct{ sent *genserver.Error }

func (e retryAfter) Error() string { return e.sent.Text }
func (e retryAfter) Unwrap() error { return e.sent }

// RetryDelay returns the delay of the [RetryAfter] that err wraps, if there is one.
func RetryDelay(err error) (_ time.Duration, ok bool) {
	if own, ok := errors.AsType[retryAfter](err); ok {
		err = own
	}
	remote, ok := errors.AsType[*genserver.Error](err)
	if !ok || remote == nil || remote.Code != retryAfterCode {
		return 0, false
	}
	d, _ := binary.Uvarint(remote.Data) // 0 if a receipt has not kept it
	return time.Duration(min(d, uint64(MaxRetryAfter))), true
}
