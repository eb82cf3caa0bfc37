package keys

import (
	"errors"
	"fmt"
)

// ErrNoKeys reports input that contains no keys.
var ErrNoKeys = errors.New("no keys")

// ErrTooLarge reports input that exceeds its [Limits].
var ErrTooLarge = errors.New("too large")

// A SpecError reports an invalid key spec or format. No input was read.
type SpecError struct {
	What string // what was being parsed: "keys", "format", "time field", "count field"
	Spec string // as the user wrote it
	Err  error
}

func (e *SpecError) Error() string { return fmt.Sprintf("%s %q: %v", e.What, e.Spec, e.Err) }

// Unwrap returns the cause.
func (e *SpecError) Unwrap() error { return e.Err }

// An InputError reports input that is unreadable or contains no usable keys.
type InputError struct {
	Source string // the file, as the user named it
	Line   int64  // the line of the error, or 0 if none applies
	Err    error
}

func (e *InputError) Error() string {
	if e.Line > 0 {
		return fmt.Sprintf("%s:%d: %v", e.Source, e.Line, e.Err)
	}
	return fmt.Sprintf("%s: %v", e.Source, e.Err)
}

// Unwrap returns the cause, such as [ErrNoKeys].
func (e *InputError) Unwrap() error { return e.Err }
