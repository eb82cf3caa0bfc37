package entity

import (
	"errors"
	"fmt"
	"strings"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// Events of an entity with handlers. The request of each is an invocation. The reply is a result,
// except that a failed method, view or alarm returns result.err with handlerMark.
const (
	methodPrefix = "$m/"
	viewPrefix   = "$v/"
	alarmEvent   = "$alarm"
)

// An invocation is one attempt to run a method, a view or an alarm.
type invocation struct {
	Request []byte `cbor:"1,keyasint,omitempty"`

	// A call that may be repeated identifies itself; see receipts.
	Client uint64 `cbor:"2,keyasint,omitempty"`
	Seq    uint64 `cbor:"3,keyasint,omitempty"`
	Floor  uint64 `cbor:"4,keyasint,omitempty"` // the client's lowest open Seq for the key
	Began  int64  `cbor:"5,keyasint,omitempty"` // in Unix microseconds
	Doubt  bool   `cbor:"6,keyasint,omitempty"` // an earlier attempt may have committed, or may still do so

	Message string `cbor:"7,keyasint,omitempty"` // the ID of the message that is delivered
	Store   string `cbor:"8,keyasint,omitempty"` // the ID of the store that holds the message, if any

	// Seen makes a view's call a poll. It is the hash of the last result, optionally followed by
	// that of the last state, and the poll waits while either matches. The reply is the state's hash
	// and the result, even after a failure, or empty if the client should ask again.
	Seen []byte `cbor:"9,keyasint,omitempty"`
}

// A result is the outcome of a handler's run: a tag, followed by its data. A receipt that has
// been trimmed keeps only the tag.
type result []byte

const (
	resultReply    = 0 // the encoded reply
	resultFailure  = 1 // an encoded failure
	resultBadReply = 2 // the reason that a run which succeeded has no reply
)

type failure struct {
	Code string `cbor:"1,keyasint,omitempty"`
	Text string `cbor:"2,keyasint,omitempty"`
	Data []byte `cbor:"3,keyasint,omitempty"`
}

// handlerMark precedes the data of a handler's error, so that the client does not mistake the
// error for one of this package, whatever its code.
const handlerMark = "$handler:"

// failed returns the result of a run that failed with err.
func failed(err error) result {
	f := failure{Code: codeOf(err), Text: wire.Cut(strings.ToValidUTF8(fmt.Sprint(err), "?"), wire.TextMax)}
	if remote, ok := errors.AsType[*genserver.Error](err); ok && remote != nil {
		if len(remote.Data)+len(handlerMark) <= wire.BodyMax {
			f.Data = remote.Data
		}
		if err == error(remote) {
			f.Text = wire.Cut(strings.ToValidUTF8(remote.Text, "?"), wire.TextMax)
		}
	}
	// The fate of a call that the handler made says nothing about this one.
	f.Code = wire.Cut(strings.ToValidUTF8(strings.TrimPrefix(f.Code, transport.CodeOfHandler), "?"), wire.CodeMax)
	nested := errors.As(err, new(*genserver.RequestError))
	switch {
	case nested && transport.KnownCode(f.Code), errors.Is(err, ErrUnknownOutcome), errors.Is(err, genserver.ErrBadReply):
		f.Code = codeOf(genserver.ErrNested)
	case transport.KnownCode(f.Code):
		f.Code = transport.CodeOfHandler + f.Code
	}
	r, _ := wire.AppendBody([]byte{resultFailure}, &f, nil) // its strings are valid
	return r
}

func (r result) failed() bool { return len(r) > 0 && r[0] == resultFailure }

// err returns the error of a result that failed.
func (r result) err() *genserver.Error {
	var f failure
	if wire.Unmarshal(r[1:], &f) != nil {
		f.Text = "the handler failed, and its error was not kept"
	}
	return &genserver.Error{Code: f.Code, Text: f.Text, Data: f.Data}
}

// answer returns the reply to a call that is not a poll.
func (r result) answer() ([]byte, error) {
	if !r.failed() {
		return r, nil
	}
	err := r.err()
	err.Data = append([]byte(handlerMark), err.Data...)
	return nil, err
}

// handlerError returns the error of the handler that err reports, or nil if it has another cause.
func handlerError(err error) *genserver.Error {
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

// replyOf decodes a result.
func replyOf[Rep any](r result) (rep Rep, err error) {
	switch {
	case r.failed():
		return rep, r.err()
	case len(r) <= 1:
		return rep, fmt.Errorf("%w: the call was repeated, and its reply was not kept", genserver.ErrBadReply)
	case r[0] != resultReply:
		return rep, fmt.Errorf("%w: %s", genserver.ErrBadReply, r[1:])
	}
	if rep, err = decode[Rep](r[1:], false); err != nil {
		return *new(Rep), fmt.Errorf("%w: %v", genserver.ErrBadReply, err)
	}
	return rep, nil
}

// encode appends the encoding of a request or a reply.
func encode[T any](c *membership.Cluster, dst []byte, v T) (b []byte, err error) {
	b, ok := wire.AppendPlain(dst, v)
	if !ok {
		b, err = wire.AppendBody(dst, v, c.Kernel().WarnOmitted)
	}
	if err == nil && len(b)-len(dst) > MaxStateSize {
		err = fmt.Errorf("%w: %d bytes exceed the limit of %d", transport.ErrTooLarge, len(b)-len(dst), MaxStateSize)
	}
	return b, err
}

// decode decodes a request or a reply. If strict is set, it refuses to drop data.
func decode[T any](data []byte, strict bool) (v T, err error) {
	if wire.ParsePlain(data, &v) {
		return v, nil
	}
	p := new(T) // v stays on the stack
	if strict {
		err = wire.UnmarshalStrict(data, p)
	} else {
		err = wire.Unmarshal(data, p)
	}
	return *p, err
}
