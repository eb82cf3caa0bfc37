package record

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
)

var errInvalid = errors.New("invalid record")

// These are added to the length of a value that has a deadline, and an earlier confirmed one. No value is that long.
const (
	hasDeadline  = 1 << 27
	hasConfirmed = 1 << 28
)

// usualHeaderLen is enough for a cell without its value, unless its numbers are very large. It leaves room
// for the checksum that a store appends.
const usualHeaderLen = 40

// Encode returns the canonical encoding of r, which is nil for the empty record.
func (r Record) Encode() []byte {
	if len(r) == 0 {
		return nil
	}
	_, size := r.Size()
	data := make([]byte, 0, size+len(r)*usualHeaderLen)
	for _, c := range r {
		data = appendCell(data, c)
	}
	return data
}

// AppendDots appends the encoding of a record that has only the dots of the values of r.
func (r Record) AppendDots(data []byte) []byte {
	for _, c := range r {
		if c.Value != nil {
			data = appendCell(data, Cell{Dot: c.Dot})
		}
	}
	return data
}

func appendCell(data []byte, c Cell) []byte {
	size := uint64(0)
	if c.Value != nil {
		size = uint64(len(c.Value)) + 1
	}
	if c.Deadline != 0 {
		size += hasDeadline
	}
	if c.Confirmed != 0 {
		size += hasConfirmed
	}
	data = binary.BigEndian.AppendUint64(data, c.Actor.Nonce)
	for _, n := range [...]uint64{c.Actor.Slot, c.Actor.Branch, c.Count, c.Stamp, size} {
		data = binary.AppendUvarint(data, n)
	}
	if c.Deadline != 0 {
		data = binary.AppendUvarint(data, c.Deadline)
	}
	if c.Confirmed != 0 {
		data = binary.AppendUvarint(data, c.Confirmed)
	}
	return append(data, c.Value...)
}

// A Summary holds some facts about an encoded record.
type Summary struct {
	Values, Bytes int    // the number of its values, and their total length
	LastStamp     uint64 // the highest stamp of a cell
	FirstDeadline uint64 // the earliest deadline of a value, or math.MaxUint64
	LastDeadline  uint64 // the latest one, math.MaxUint64 if a value has none, or 0 without values

	oldestTombstone uint64 // the lowest stamp of one
}

// Summarize checks that data is the canonical encoding of a record. It does not allocate.
func Summarize(data []byte) (Summary, error) {
	s := Summary{FirstDeadline: math.MaxUint64, oldestTombstone: math.MaxUint64}
	var previous Actor
	for first := true; len(data) > 0; first = false {
		c, rest, ok := parseCell(data)
		if !ok || !first && previous.compare(c.Actor) >= 0 {
			return s, errInvalid
		}
		previous, data = c.Actor, rest

		s.LastStamp = max(s.LastStamp, c.Stamp)
		if c.Deadline != 0 {
			s.FirstDeadline = min(s.FirstDeadline, c.Deadline)
		}
		if c.Value != nil {
			s.Values, s.Bytes = s.Values+1, s.Bytes+len(c.Value)
			s.LastDeadline = max(s.LastDeadline, cmp.Or(c.Deadline, math.MaxUint64))
		} else {
			s.oldestTombstone = min(s.oldestTombstone, c.Stamp)
		}
	}
	return s, nil
}

// parseCell decodes the first cell of data, and returns the bytes after it. It accepts only what appendCell writes:
//
// The actor's nonce has eight bytes. The slot, the branch, the count, the stamp and a size follow as varints. The size
// is 0 for a tombstone, and otherwise the length of the value plus 1. Two flags in the size announce a deadline and a
// confirmed deadline, which follow as varints. The value comes last.
func parseCell(data []byte) (c Cell, rest []byte, ok bool) {
	if len(data) < 8 {
		return c, nil, false
	}
	c.Actor.Nonce, data = binary.BigEndian.Uint64(data), data[8:]

	var size uint64
	for _, field := range [...]*uint64{&c.Actor.Slot, &c.Actor.Branch, &c.Count, &c.Stamp, &size} {
		if *field, data, ok = parseNumber(data); !ok {
			return c, nil, false
		}
	}

	// Take the flags out of the size, and read the fields that they announce. Only a value can have a deadline, so a
	// size with a flag is always greater than that flag.
	confirmed := size > hasDeadline+hasConfirmed
	if confirmed {
		size -= hasConfirmed
	}
	if size > hasDeadline {
		size -= hasDeadline
		if c.Deadline, data, ok = parseNumber(data); !ok || c.Deadline == 0 {
			return c, nil, false
		}
	}
	if confirmed {
		// A confirmed deadline is stored only while it is earlier than the deadline.
		if c.Confirmed, data, ok = parseNumber(data); !ok || c.Confirmed == 0 || c.Confirmed >= c.Deadline {
			return c, nil, false
		}
	}

	// What remains of the size is 0 for a tombstone, or the length of the value plus 1.
	if size == 0 {
		return c, data, true
	}
	size--
	if size > uint64(len(data)) {
		return c, nil, false
	}
	c.Value = data[:size:size] // so that a caller's append cannot reach the next cell
	return c, data[size:], true
}

// parseNumber parses a varint in its shortest form.
func parseNumber(data []byte) (number uint64, rest []byte, ok bool) {
	number, n := binary.Uvarint(data)
	if padded := n > 1 && data[n-1] == 0; n <= 0 || padded {
		return 0, nil, false
	}
	return number, data[n:], true
}
