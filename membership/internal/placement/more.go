package placement

import (
	"crypto/ed25519"
	"encoding/binary"
	"unicode/utf8"
)

// A Field is the tag of an optional field of an operation.
type Field byte

// The optional fields. A member preserves and forwards unknown fields, because tables would
// never converge if some members dropped them.
const (
	FieldZone    Field = 1 // of a node that is Present: its failure domain
	FieldCookies Field = 2 // of the id [Keys]

	FieldSignature Field = 3 // of an operator
	FieldAdoption  Field = 4 // of a ring ID: the two epochs between which the ring skipped collections
	FieldAdmitted  Field = 5 // of a node that is Present: see [Entry.Admitted]
	FieldPast      Field = 6 // of a node: see [Op.Superseding]
	FieldPastTime  Field = 7 // of a node: see [Entry.LatestSeen]
)

// Limits on optional fields, in bytes.
const (
	MaxZoneLen = 255
	MaxMoreLen = 4096 // of all fields of one operation together
)

// More holds the encoded optional fields of an operation: for each, its tag, the length of its
// value, and the value, in ascending order of tags. It is empty if there are none.
type More string

// Get returns the value of a field, empty if there is none.
func (m More) Get(f Field) string {
	for tag, value := range m.all {
		if tag == f {
			return value
		}
	}
	return ""
}

// With returns m with the field f set to value. An empty value removes the field.
func (m More) With(f Field, value string) More {
	if value == "" && m == "" {
		return ""
	}
	var fields []byte
	add := func(f Field, value string) {
		if value != "" {
			fields = appendString(append(fields, byte(f)), value)
		}
	}

	// Copy the other fields, and put f at its place in the order of the tags.
	added := false
	for tag, old := range m.all {
		if !added && tag >= f {
			add(f, value)
			added = true
		}
		if tag != f {
			add(tag, old)
		}
	}
	if !added {
		add(f, value)
	}
	return More(fields)
}

// all yields the fields, and stops at a truncated one.
func (m More) all(yield func(Field, string) bool) {
	for rest := m; len(rest) > 1; {
		length, n := uvarint(string(rest[1:]))
		if n <= 0 || length > uint64(len(rest)-1-n) {
			return
		}
		end := 1 + n + int(length)
		if !yield(Field(rest[0]), string(rest[1+n:end])) {
			return
		}
		rest = rest[end:]
	}
}

// uvarint is [binary.Uvarint] of a string.
func uvarint(s string) (uint64, int) {
	var room [binary.MaxVarintLen64]byte
	return binary.Uvarint(room[:copy(room[:], s)])
}

// valid reports whether m is canonical, as With produces it, and its fields are valid for id.
// Equal operations therefore have one encoding.
func (m More) valid(id string) bool {
	if len(m) > MaxMoreLen {
		return false
	}
	again, last := 0, Field(0)
	for f, value := range m.all {
		ok := f > last && value != ""
		switch f {
		case FieldZone:
			ok = ok && IsNode(id) && len(value) <= MaxZoneLen && utf8.ValidString(value)
		case FieldSignature:
			ok = ok && len(value) == ed25519.SignatureSize
		case FieldCookies:
			ok = ok && id == Keys && len(value)%cookieLen == 0 && len(value) <= cookiesMax*cookieLen
		}
		if !ok {
			return false
		}
		last = f
		again += 1 + len(binary.AppendUvarint(nil, uint64(len(value)))) + len(value)
	}
	return again == len(m)
}
