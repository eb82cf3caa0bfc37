package protocol

import (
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
	e := genserver.ErrorOf(err)
	f := failure{Code: failureCode(e.Code, err), Text: validText(e.Text), Data: e.Data}
	if len(e.Data)+len(handlerMark) > wire.BodyMax {
		f.Text, f.Data = validText(e.Text+wire.DataOmitted), nil
	}
	r, _ := wire.AppendBody([]byte{ResultFailure}, &f, nil) // its strings are valid
	return r
}

// failureCode adapts the code that genserver has found in a handler's error err to the callers of entities.
func failureCode(code string, err error) string {
	nested := CodeOf(genserver.ErrNested)

	// A call that was refused for a reason outside the transport keeps that reason, such as ErrInTransaction or ErrNoHost.
	if call, ok := errors.AsType[*genserver.RequestError](err); ok && code == nested && call.NotDelivered() {
		if reason := CodeOf(call); reason != "" && !transport.KnownCode(reason) {
			code = reason
		}
	}

	switch {
	case code == CodeOf(ErrUnknownOutcome), code == CodeOf(genserver.ErrBadReply):
		return nested // either would suggest that this run may have committed
	case transport.KnownCode(code):
		code = transport.CodeOfHandler + code // a client repeats a call after some of these codes, such as "stopped"
	}
	return wire.Cut(strings.ToValidUTF8(code, "?"), wire.CodeMax)
}

// IsContextCode reports whether code is that of a handler which has returned the error of a context.
func IsContextCode(code string) bool {
	code, ofHandler := strings.CutPrefix(code, transport.CodeOfHandler)
	return ofHandler && (code == CodeOf(transport.ErrTimeout) || code == CodeOf(transport.ErrCanceled))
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
