package protocol

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// A Result is the outcome of a handler's run: a tag, followed by its data. A receipt that has been
// trimmed keeps only the tag.
type Result []byte

// The tags of a [Result].
const (
	ResultReply    = 0 // the encoded reply
	ResultFailure  = 1 // an encoded failure
	ResultBadReply = 2 // the reason that a run which succeeded has no reply
	ResultConsumed = 3 // a stored message has taken effect in memory mode, and its row remains
)

type failure struct {
	Code string `cbor:"1,keyasint,omitempty"`
	Text string `cbor:"2,keyasint,omitempty"`
	Data []byte `cbor:"3,keyasint,omitempty"`
}

// handlerMark precedes the data of a handler's error, so that the client does not mistake the
// error for one of this package, whatever its code.
const handlerMark = "$handler:"

// Failure returns the result of a run that failed with err.
func Failure(err error) Result {
	f := failure{Code: failureCode(err), Text: validText(fmt.Sprint(err), wire.TextMax)}
	cause := err
	if own := ownErrors(err); len(own) > 0 {
		if code := failureCode(own[0]); code != "" && !strings.HasPrefix(code, transport.CodeOfHandler) {
			f.Code, cause = code, errors.Join(own...)
		}
	}
	if remote, ok := errors.AsType[*genserver.Error](cause); ok && remote != nil {
		if len(remote.Data)+len(handlerMark) <= wire.BodyMax {
			f.Data = remote.Data
		}
		if err == error(remote) { // its text without the code, which the caller appends again
			f.Text = validText(remote.Text, wire.TextMax)
		}
	}
	r, _ := wire.AppendBody([]byte{ResultFailure}, &f, nil) // its strings are valid
	return r
}

// ownErrors returns the errors with codes in err's tree that come before the error of any request.
func ownErrors(err error) (own []error) {
	switch e := err.(type) {
	case *genserver.RequestError:
	case interface{ Code() string }, *genserver.Error:
		own = append(own, err)
	case interface{ Unwrap() error }:
		return ownErrors(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, part := range e.Unwrap() {
			own = append(own, ownErrors(part)...)
			if errors.As(part, new(*genserver.RequestError)) {
				break
			}
		}
	}
	return own
}

// failureCode returns the code of a handler's error. The outcome of a call that the handler made
// says nothing about this one, so its code is replaced.
func failureCode(err error) string {
	code := validText(strings.TrimPrefix(CodeOf(err), transport.CodeOfHandler), wire.CodeMax)
	nested := errors.As(err, new(*genserver.RequestError))
	switch {
	case nested && transport.KnownCode(code), errors.Is(err, ErrUnknownOutcome), errors.Is(err, genserver.ErrBadReply):
		return CodeOf(genserver.ErrNested)
	case transport.KnownCode(code):
		return transport.CodeOfHandler + code
	}
	return code
}

// IsContextCode reports whether code is that of a handler which has returned the error of a context.
func IsContextCode(code string) bool {
	return code == failureCode(context.DeadlineExceeded) || code == failureCode(context.Canceled)
}

// Early returns the result of an alarm that was delivered a positive time before it was due.
func Early(by time.Duration) Result {
	return binary.AppendVarint(Result{ResultReply}, int64(by))
}

// Earliness returns the argument of [Early], or 0 for any other result of an alarm.
func (r Result) Earliness() time.Duration {
	if len(r) == 0 || r[0] != ResultReply {
		return 0
	}
	by, _ := binary.Varint(r[1:]) // 0 if it is missing or invalid
	return time.Duration(max(by, 0))
}

// LeftState is the result of a message that has left its key in memory mode with a state. Its data is no valid reply.
var LeftState = Result{ResultReply, 0xff}

// Failed reports whether the handler failed.
func (r Result) Failed() bool { return len(r) > 0 && r[0] == ResultFailure }

// err returns the error of a result that failed.
func (r Result) err() *genserver.Error {
	var f failure
	if wire.Unmarshal(r[1:], &f) != nil {
		f.Text = "the handler failed, and its error was not kept"
	}
	return &genserver.Error{Code: f.Code, Text: f.Text, Data: f.Data}
}

// Answer returns the reply to a call that is not a poll. A failure becomes the call's error, so
// that interceptors see it; [HandlerError] recognizes it.
func (r Result) Answer() ([]byte, error) {
	if !r.Failed() {
		return r, nil
	}
	err := r.err()
	err.Data = append([]byte(handlerMark), err.Data...)
	return nil, err
}

// HandlerError returns the error of the handler that err reports, or nil if it has another cause.
func HandlerError(err error) *genserver.Error {
	remote, ok := errors.AsType[*genserver.Error](err)
	if !ok || !strings.HasPrefix(string(remote.Data), handlerMark) {
		return nil
	}
	own := genserver.Error{Code: remote.Code, Text: remote.Text}
	if data := remote.Data[len(handlerMark):]; len(data) > 0 {
		own.Data = data
	}
	return &own
}

// DecodeResult returns the reply or the error that a result holds.
func DecodeResult[Rep any](r Result) (Rep, error) {
	var zero Rep
	if err := r.checkReply(); err != nil {
		return zero, err
	}
	rep, err := Decode[Rep](r[1:], false)
	if err != nil {
		return zero, fmt.Errorf("%w: %v", genserver.ErrBadReply, err)
	}
	return rep, nil
}

// checkReply returns an error unless r holds a reply.
func (r Result) checkReply() error {
	switch {
	case r.Failed():
		return r.err()
	case len(r) <= 1:
		return fmt.Errorf("%w: the call was repeated, and its reply was not kept", genserver.ErrBadReply)
	case r[0] != ResultReply:
		return fmt.Errorf("%w: %s", genserver.ErrBadReply, r[1:])
	}
	return nil
}
