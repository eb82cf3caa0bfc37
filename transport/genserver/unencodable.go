package genserver

import (
	"errors"
	"fmt"
)

// MarshalBinary always returns an error that wraps [errors.ErrUnsupported]. A From is
// valid only in its process, and would otherwise be sent or stored as an empty value.
func (From) MarshalBinary() ([]byte, error) {
	return nil, fmt.Errorf("genserver: cannot encode a From, which is valid only in this process: %w", errors.ErrUnsupported)
}

// MarshalJSON always returns the same error as [From.MarshalBinary].
func (f From) MarshalJSON() ([]byte, error) { return f.MarshalBinary() }

// MarshalBinary always returns an error that wraps [errors.ErrUnsupported]. To forward or
// store a request, call [Payload.Decode] first.
func (Payload) MarshalBinary() ([]byte, error) {
	return nil, fmt.Errorf("genserver: cannot encode a Payload: decode it first: %w", errors.ErrUnsupported)
}

// MarshalText always returns the same error as [Payload.MarshalBinary].
func (p Payload) MarshalText() ([]byte, error) { return p.MarshalBinary() }
