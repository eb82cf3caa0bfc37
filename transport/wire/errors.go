package wire

import (
	"errors"
	"fmt"
)

var (
	// ErrFrameTooLarge reports a frame that exceeds the reader's size limit.
	ErrFrameTooLarge = errors.New("frame too large")

	// ErrMalformed reports input that does not conform to the wire format.
	ErrMalformed = errors.New("malformed")

	// ErrLimit reports an element whose length or value exceeds its limit.
	ErrLimit = errors.New("limit exceeded")

	// ErrUndecodable reports a value whose encoding is valid, but cannot be decoded
	// into the value's own type. It might decode into another type.
	ErrUndecodable = errors.New("value cannot be decoded into its own type")

	// ErrKind reports a message kind that is invalid in every version: 0, a kind
	// below 32 that version 1 does not define, or a kind above 255.
	ErrKind = errors.New("invalid message kind")
)

// A MessageError describes why and where [Parse] rejected a message.
type MessageError struct {
	// Kind is the kind of the message, or 0 if parsing failed before it was read.
	Kind Kind

	// Offset is the position of the invalid element, in bytes from the start of
	// the message.
	Offset int

	// Err is the cause.
	Err error
}

// Error returns the kind, the offset and the cause.
func (e *MessageError) Error() string {
	return fmt.Sprintf("wire: %v message, byte %d: %v", e.Kind, e.Offset, e.Err)
}

// Unwrap returns the cause: [ErrMalformed], [ErrLimit], [ErrKind] or
// [ErrFrameTooLarge].
func (e *MessageError) Unwrap() error { return e.Err }
