package wire

import (
	"encoding/binary"
	"fmt"
)

// A Record is the type of a record, the unit of encryption on a connection. It is
// the first byte of the record's header.
type Record uint8

// The record types of version 1.
const (
	RecordData  Record = 1 // part of the stream of frames
	RecordFin   Record = 2 // the dialer's first record, which completes the handshake
	RecordClose Record = 3 // the authenticated end of the stream of frames
)

const (
	// RecordHeaderLen is the size of a record header in bytes.
	RecordHeaderLen = 3

	// RecordTag is the size of the authentication tag that ends a ciphertext.
	RecordTag = 16

	// RecordMax is the maximum size of a ciphertext, including its tag.
	RecordMax = 1<<16 - 1
)

// AppendRecordHeader appends to dst the header of a record of type t with n bytes
// of ciphertext. The length n includes the tag, and must be between [RecordTag]
// and [RecordMax].
func AppendRecordHeader(dst []byte, t Record, n int) []byte {
	return append(dst, byte(t), byte(n>>8), byte(n))
}

// ParseRecordHeader decodes the record header at the start of b, and returns the
// record's type and the length of its ciphertext. Neither is authenticated until
// the ciphertext has been decrypted with the header as associated data.
//
// The error wraps [ErrMalformed] if b is shorter than [RecordHeaderLen], the type
// is unknown, or the length is less than [RecordTag].
func ParseRecordHeader(b []byte) (t Record, n int, err error) {
	if len(b) < RecordHeaderLen {
		return 0, 0, fmt.Errorf("wire: record header of %d bytes, want %d: %w", len(b), RecordHeaderLen, ErrMalformed)
	}
	t, n = Record(b[0]), int(binary.BigEndian.Uint16(b[1:]))
	if t < RecordData || t > RecordClose {
		return 0, 0, fmt.Errorf("wire: unknown record type %d: %w", t, ErrMalformed)
	}
	if n < RecordTag {
		return 0, 0, fmt.Errorf("wire: record of %d bytes is shorter than its tag: %w", n, ErrMalformed)
	}
	return t, n, nil
}
