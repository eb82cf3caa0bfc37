package genserver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/transport"
)

// ErrorOf returns the [Error] that a caller on another node receives if a handler returns err,
// which must not be nil. Use it to store a handler's error, or to pass it on by other means.
//
// The code is the first one in err's tree, in the order of [errors.As]. An error of a context has
// the code of [transport.ErrTimeout] or [transport.ErrCanceled], unless the tree has another code.
// The handler has run, so two kinds of code are replaced:
//
//   - If the code is that of a request which was not delivered, or which failed with an error of
//     package transport, the result has the code of [ErrNested].
//   - Any other code for which [transport.NotDelivered] is true gets the prefix [transport.CodeOfHandler].
func ErrorOf(err error) *Error {
	e := *plain(handlerError(err))
	return &e
}

// handlerError converts a handler's error to the error that a local caller receives. That is err itself,
// unless err could be mistaken for a failure of the caller's own request.
func handlerError(err error) (seen error) {
	if err == nil || err == Later {
		return err
	}

	// A codedError is a sentinel from NewError. It wraps nothing, so it is safe unless it has one of the transport's
	// codes. Skipping the search matters to a server that refuses most of its calls with such an error.
	if e, ok := err.(*codedError); ok && !transport.KnownCode(e.code) {
		return err
	}

	// The search calls methods of the program's errors, which may panic, as those of a nil pointer do.
	defer func() {
		if v := recover(); v != nil {
			seen = &Error{Text: panicText(err, v)}
		}
	}()

	// The handler has run, so its caller must not conclude from the error that the request was not delivered.
	found := findCode(err)
	switch {
	case found.nested:
		// The error is that of a request which the handler has made.
		return &Error{Code: "nested", Text: err.Error(), Data: found.data}
	case transport.KnownCode(found.code) && transport.NotDelivered(&Error{Code: found.code}):
		// The handler has returned a code such as that of ErrOverload. The prefix shows that it came from the handler.
		return &Error{Code: transport.CodeOfHandler + found.code, Text: textOf(err), Data: found.data}
	case transport.NotDelivered(&RequestError{Err: err}):
		// err wraps or joins another error that means "not delivered". Return a flat copy, which hides that error. The
		// condition wraps err as a local call would.
		return &Error{Code: found.code, Text: textOf(err), Data: found.data}
	}
	return err
}

// plain reduces err to the code, text and data that are sent to another node.
func plain(err error) *Error {
	if e, ok := err.(*Error); ok && e != nil {
		return e
	}
	code, text, data := describe(err)
	return &Error{Code: code, Text: text, Data: data}
}

// describe returns the code, text and data of err. If a method of err panics, as is common for a nil
// pointer, the text reports the error's type and the panic value.
func describe(err error) (code, text string, data []byte) {
	if e, ok := err.(*codedError); ok { // see handlerError
		return e.code, e.text, nil
	}

	defer func() {
		if v := recover(); v != nil {
			code, text, data = "", panicText(err, v), nil
		}
	}()
	found := findCode(err)
	return found.code, textOf(err), found.data
}

// textOf returns the message of err. It omits the code of an [Error], which the receiver appends again.
func textOf(err error) string {
	if e, ok := err.(*Error); ok {
		return e.Text
	}
	return err.Error()
}

// panicText describes an error whose method panicked with value.
func panicText(err error, value any) string {
	return fmt.Sprintf("error of type %T panicked: %v", err, value)
}

// A codeSearch holds what [findCode] has found.
type codeSearch struct {
	code   string // the first code
	data   []byte // the first data; that of a request counts only if no code precedes the request
	nested bool   // the search has ended at a request that failed in the transport, or was not delivered
}

// findCode searches err's tree for its code and data, without formatting its text. The methods of err may panic.
func findCode(err error) codeSearch {
	var s codeSearch
	s.visit(err)
	switch {
	case s.code != "":
	case errors.Is(err, context.DeadlineExceeded):
		s.code = "timeout"
	case errors.Is(err, context.Canceled):
		s.code = "canceled"
	}
	return s
}

// visit searches err's tree in the order of [errors.As], and reports whether the search has ended.
func (s *codeSearch) visit(err error) (ended bool) {
	if request, ok := asShallow[*RequestError](err); ok {
		return s.visitRequest(request, request.Err)
	}
	if request, ok := asShallow[*transport.RequestError](err); ok {
		return s.visitRequest(request, request.Err)
	}

	if e, ok := asShallow[*Error](err); ok {
		s.note(e.Code, e.Data)
	} else if e, ok := asShallow[interface{ Code() string }](err); ok {
		s.note(e.Code(), nil)
	}

	switch e := err.(type) {
	case interface{ Unwrap() error }:
		return s.visit(e.Unwrap())
	case interface{ Unwrap() []error }:
		return slices.ContainsFunc(e.Unwrap(), s.visit)
	}
	return false
}

// visitRequest is like visit for the error of a request and its cause.
func (s *codeSearch) visitRequest(request, cause error) (ended bool) {
	if s.code != "" {
		return true // the data of another handler's error does not belong to this code
	}

	inner := findCode(cause)
	ofTransport := transport.KnownCode(strings.TrimPrefix(inner.code, transport.CodeOfHandler))
	if ofTransport || transport.NotDelivered(request) {
		s.code, s.nested = inner.code, true
		return true
	}
	s.note(inner.code, inner.data)
	return s.code != ""
}

// note keeps the first code and the first data.
func (s *codeSearch) note(code string, data []byte) {
	if s.code == "" {
		s.code = code
	}
	if s.data == nil {
		s.data = data
	}
}

// asShallow is like [errors.AsType], but does not unwrap err. Some libraries that join errors expose
// their parts only through an As method.
func asShallow[T any](err error) (T, bool) {
	if match, ok := err.(T); ok {
		return match, true
	}
	if e, ok := err.(interface{ As(any) bool }); ok {
		if match := new(T); e.As(match) {
			return *match, true
		}
	}
	var zero T
	return zero, false
}
