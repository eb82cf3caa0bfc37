package genserver

import (
	"context"
	"fmt"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// An Error is a handler's failure in the form that crosses the network. It has three
// fields:
//
//   - Code (string) identifies the error for [errors.Is]. It is truncated to 64 bytes
//     when sent to another node.
//   - Text (string) is the human-readable message. Another node receives at most 1,024 bytes
//     of it: the start and the end of a longer text, with " [...] " between them.
//   - Data ([]byte) holds optional details, in a format that the application defines. Data of
//     more than 65 KiB is not sent to another node, and a note at the end of the text says so.
//
// Nothing else of an error is sent to another node. A handler can return an *Error
// directly, and a local or remote caller can extract it with [errors.As]. An error
// without data is easier to define with [NewError]:
//
//	var ErrEmpty = genserver.NewError("empty", "the queue is empty")
//
// If a handler returns ErrEmpty, or an error that wraps it, errors.Is(err, ErrEmpty) is
// true for the caller. If it wraps several errors with codes, only the first code is sent;
// see [ErrorOf].
//
// A handler may also return errors of package transport, such as [transport.ErrDenied].
// [transport.NotDelivered] reports false for them, because the handler ran.
type Error = transport.RemoteError

// A codedError is a sentinel error that [errors.Is] matches by its code.
type codedError struct{ code, text string }

func (e *codedError) Error() string { return e.text }

// Code returns the code that identifies the error on the wire.
func (e *codedError) Code() string { return e.code }

// Is reports whether target is an [Error] or another error of the same code.
func (e *codedError) Is(target error) bool { return hasCode(target, e.code) }

// hasCode reports whether err has the given code. It does not unwrap err.
func hasCode(err error, code string) bool {
	if e, ok := err.(*Error); ok {
		return code != "" && cut(e.Code) == code
	}
	c, ok := err.(interface{ Code() string })
	return ok && code != "" && c.Code() == code
}

// NewError returns a sentinel error that [errors.Is] matches by its code, so that it
// can be recognized on any node. Any error with a Code() string method works the same
// way.
//
// A code longer than 64 bytes is truncated, as it would be on the wire. The codes of
// package transport, such as "timeout", keep their meaning.
func NewError(code, text string) error { return &codedError{cut(code), text} }

// cut truncates an error code to its limit on the wire.
func cut(code string) string { return wire.Cut(code, wire.CodeMax) }

// Errors of this package. Like those of package transport, they have codes, so
// [errors.Is] matches them across nodes.
var (
	// Later is returned by a handler to defer its reply. The call stays open until it
	// is answered with [From.Reply] or [From.ReplyError], or the caller stops waiting.
	Later = NewError("later", "reply is deferred")

	// ErrNested reports that the handler failed because one of its own requests failed.
	// It replaces the inner request's error, which would be misleading for the outer
	// call: for example, it could imply that no handler ran. An error with a code
	// that the handler wraps before the request's error takes the place of ErrNested.
	ErrNested = NewError("nested", "a request made by the handler failed")

	// ErrBadReply reports that the handler ran, but its reply could not be encoded, or
	// could not be decoded into the caller's reply type. It also reports a deferred reply
	// that does not have the type of its [Method].
	ErrBadReply = NewError("bad-reply", "cannot encode or decode the reply")

	// ErrNotCall reports an attempt to reply to a cast.
	ErrNotCall = NewError("not-call", "cannot reply to a cast")

	// ErrNoCaller reports an attempt to reply to a call that has already ended: it was
	// answered, timed out or was canceled, or the caller's node disconnected.
	ErrNoCaller = NewError("no-caller", "caller is no longer waiting for a reply")

	// ErrGaveUp reports that a supervisor terminated because its children exceeded the
	// restart limit; see Intensity in [Group]. The log names the child that failed last, and
	// the cause.
	ErrGaveUp = NewError("gave-up", "supervisor exceeded its restart limit")
)

// A RequestError records a failed call or cast and the cause of the failure.
type RequestError struct {
	// Ref identifies the destination server, as the caller wrote it.
	Ref string

	// Event is the event name of the request.
	Event string

	// Err is the cause of the failure.
	Err error

	// Verbatim makes Error return only the message of the cause, without the code of an
	// [Error]. This package never sets it. A package that hides its servers from its callers
	// sets it for a handler's own error.
	Verbatim bool
}

// Error returns a message with the event, the server and the cause, unless Verbatim is set.
func (e *RequestError) Error() string {
	err := e.Err
	if r, ok := err.(*transport.RequestError); ok {
		err = r.Err // omit the inner wrapper, which repeats the reference
	}
	if remote, ok := err.(*Error); ok && e.Verbatim && remote != nil && remote.Text != "" {
		return remote.Text
	}
	if e.Verbatim {
		return fmt.Sprint(err)
	}
	return fmt.Sprintf("genserver: request %q to server %q: %v", e.Event, e.Ref, err)
}

// Unwrap returns the cause.
func (e *RequestError) Unwrap() error { return e.Err }

// NotDelivered reports whether this request definitely did not reach a handler.
// Use [transport.NotDelivered] for an error that may be wrapped or joined.
func (e *RequestError) NotDelivered() bool { return transport.NotDelivered(e) }

// Is reports whether target is an [*Error] with the same code as the cause. It also
// matches a timeout to [context.DeadlineExceeded], and a cancellation to
// [context.Canceled].
func (e *RequestError) Is(target error) bool {
	want := ""
	switch t, ok := target.(*Error); {
	case ok:
		want = cut(t.Code)
	case target == context.DeadlineExceeded:
		want = "timeout"
	case target == context.Canceled:
		want = "canceled"
	}
	if want == "" {
		return false
	}
	code, _, _ := describe(e.Err)
	return cut(code) == want
}

// A CrashError reports that a handler panicked or called [runtime.Goexit]. It wraps
// [transport.ErrCrashed]. A caller on another node receives the message and matches
// ErrCrashed, but does not get the fields.
type CrashError struct {
	// Server is the name of the server that crashed.
	Server string

	// Event is the event whose handler crashed. It is empty if the crash happened
	// elsewhere, such as in init or in a function passed to [Async].
	Event string

	// Value is the value passed to panic, or nil after runtime.Goexit.
	Value any

	// Stack is the stack trace of the crash. It is nil in the error that a caller
	// receives.
	Stack []byte
}

// Error returns a message with the server, the event and the panic value, but not the
// stack trace.
func (e *CrashError) Error() string {
	where := fmt.Sprintf("server %q crashed", e.Server)
	if e.Event != "" {
		where += fmt.Sprintf(" while handling %q", e.Event)
	}
	if e.Value == nil {
		return where + ": runtime.Goexit was called"
	}
	return fmt.Sprintf("%s: %v", where, e.Value)
}

// Unwrap returns [transport.ErrCrashed].
func (e *CrashError) Unwrap() error { return transport.ErrCrashed }

// withoutStack returns a copy of e for callers, which do not receive the stack trace.
func (e *CrashError) withoutStack() *CrashError {
	c := *e
	c.Stack = nil
	return &c
}
