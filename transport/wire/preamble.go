package wire

import "fmt"

// Version is the version of the wire format that this package implements.
const Version = 1

// The roles that a [Preamble] can carry. The dialing side uses its preamble to
// request a role.
const (
	RoleNode     = 1
	RoleAdmin    = 2
	RoleObserver = 3
)

// PreambleLen is the size of an encoded [Preamble] in bytes.
const PreambleLen = 8

const magic = "CLUK"

// A Preamble is the first thing that each side of a connection sends. It is not
// encrypted, but it is authenticated by the handshake, which fails if the
// preamble was altered in transit.
type Preamble struct {
	// Max and Min are the highest and lowest format versions that the sender
	// supports.
	Max, Min byte

	// Role is RoleNode, RoleAdmin or RoleObserver.
	Role byte

	// Flags is reserved. Receivers ignore unknown flags.
	Flags byte
}

// AppendPreamble appends the 8-byte encoding of p to dst.
func AppendPreamble(dst []byte, p Preamble) []byte {
	dst = append(dst, magic...)
	return append(dst, p.Max, p.Min, p.Role, p.Flags)
}

// ParsePreamble decodes a preamble. The error wraps [ErrMalformed] if b is not
// exactly [PreambleLen] bytes long, does not start with the magic "CLUK", or has
// an invalid version range or an unknown role.
func ParsePreamble(b []byte) (Preamble, error) {
	if len(b) != PreambleLen {
		return Preamble{}, fmt.Errorf("wire: preamble of %d bytes, want %d: %w", len(b), PreambleLen, ErrMalformed)
	}
	if string(b[:len(magic)]) != magic {
		return Preamble{}, fmt.Errorf("wire: preamble begins with %x, want %q: %w", b[:len(magic)], magic, ErrMalformed)
	}
	p := Preamble{Max: b[4], Min: b[5], Role: b[6], Flags: b[7]}
	if p.Min == 0 || p.Min > p.Max {
		return Preamble{}, fmt.Errorf("wire: preamble has invalid version range %d to %d: %w", p.Min, p.Max, ErrMalformed)
	}
	if p.Role < RoleNode || p.Role > RoleObserver {
		return Preamble{}, fmt.Errorf("wire: preamble has unknown role %d: %w", p.Role, ErrMalformed)
	}
	return p, nil
}

// Common returns the highest version that both p and q support, and reports
// whether there is one.
func (p Preamble) Common(q Preamble) (version byte, ok bool) {
	version = min(p.Max, q.Max)
	if version < max(p.Min, q.Min) {
		return 0, false
	}
	return version, true
}
