package protocol

import (
	"errors"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

// The reasons for which a host refuses a message or an alarm without running its handler.
var (
	// ErrPaused reports that an operator has paused the delivery to the kind.
	ErrPaused = errors.New("delivery is paused")

	// ErrExhausted reports that the attempts have reached Kind.MaxAttempts. The caller parks the row.
	ErrExhausted = errors.New("the attempts have reached Kind.MaxAttempts")

	// ErrReleased reports that the row has been dropped, or that the host does not hold it.
	ErrReleased = errors.New("the host has released the row")
)

// An ExportHold is an [ErrPaused] that only an export causes. Its value is the ID of the export's hold.
type ExportHold string

func (ExportHold) Error() string { return ErrPaused.Error() }

// Unwrap returns [ErrPaused].
func (ExportHold) Unwrap() error { return ErrPaused }

// Refusal returns the reply for one of those reasons. It has the code of [ErrShed], so that the caller
// keeps the message, and tries again later. Its text is part of the protocol.
func Refusal(reason error) error {
	hold, _ := reason.(ExportHold)
	return &genserver.Error{Code: CodeOf(ErrShed), Text: reason.Error(), Data: []byte(hold)}
}

// RefusalReason returns the argument of the [Refusal] that err wraps, or nil.
func RefusalReason(err error) error {
	remote, ok := errors.AsType[*genserver.Error](err)
	if !ok || remote.Code != CodeOf(ErrShed) || HandlerError(err) != nil {
		return nil
	}
	if remote.Text == ErrPaused.Error() && len(remote.Data) > 0 {
		return ExportHold(remote.Data)
	}
	for _, reason := range []error{ErrPaused, ErrExhausted, ErrReleased} {
		if remote.Text == reason.Error() {
			return reason
		}
	}
	return nil
}

// IsRefusal reports whether a delivery has ended with one of those reasons, none of which is a failure.
func IsRefusal(err error) bool {
	return errors.Is(err, ErrPaused) || errors.Is(err, ErrExhausted) || errors.Is(err, ErrReleased)
}
