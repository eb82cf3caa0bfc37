package placement

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/vectorclock"
)

// Limits that members enforce on received operations. A writer must check them first, with
// [Check].
const (
	MaxIDLen   = 255  // bytes of an ID, as for the transport's node names
	MaxAddrLen = 1024 // bytes of an address
)

// Errors for invalid entries.
var (
	ErrID       = errors.New("invalid ID")
	ErrAddr     = errors.New("invalid address")
	ErrSettings = errors.New("settings out of range")
	ErrZone     = errors.New("invalid zone")
	ErrEncoding = errors.New("invalid encoding")
)

// The encoding of an entry is
//
//	len(id):uvarint id siblings
//
// where siblings are encoded by [vectorclock.SiblingsCodec], and an operation is
//
//	reason:byte at:uint64 len(by):uvarint by
//
// followed for Present by its weight, the length of its address, the address; for
// Evicted by epoch and incarnation; and for Config by the settings, in their order
// in the struct. The optional fields, if any, come last: see
// [More]. Numbers are uvarints in shortest form, except the time, which
// is big-endian.
const opLenMin = 10

// Check returns an error, which wraps [ErrID], [ErrAddr], [ErrZone] or [ErrSettings], if members
// would refuse an operation on an id.
func Check(id string, op Op) error {
	switch {
	case id == "" || !short(id, MaxIDLen):
		return fmt.Errorf("placement: ID %.32q (%d bytes): want 1 to %d bytes of UTF-8: %w", id, len(id), MaxIDLen, ErrID)
	case !short(op.By, MaxIDLen):
		return fmt.Errorf("placement: author %.32q (%d bytes): want at most %d bytes of UTF-8: %w", op.By, len(op.By), MaxIDLen, ErrID)
	case !short(op.Addr, MaxAddrLen):
		return fmt.Errorf("placement: address %.32q (%d bytes): want at most %d bytes of UTF-8: %w", op.Addr, len(op.Addr), MaxAddrLen, ErrAddr)
	case !op.More.valid(id):
		return fmt.Errorf("placement: node %.32q: zone %.32q: want at most %d bytes of UTF-8: %w", id, op.Zone(), MaxZoneLen, ErrZone)
	case op.Settings != nil && !op.Settings.valid():
		return fmt.Errorf("placement: %+v: %w", *op.Settings, ErrSettings)
	}
	return nil
}

func (s *Settings) valid() bool {
	return max(s.Weight, s.Copies, s.PointsPerWeight) <= math.MaxInt32 && min(s.Weight, s.Copies, s.PointsPerWeight) >= 0 &&
		short(s.Layout, MaxIDLen) && s.Policy <= RemoveWins
}

func short(s string, most int) bool { return len(s) <= most && utf8.ValidString(s) }

// AppendEntry appends the encoding of an entry. Equal entries have equal encodings.
func AppendEntry(dst []byte, e *Entry) []byte {
	dst = appendString(dst, e.id)
	codec := vectorclock.SiblingsCodec[Op]{
		AppendValue: func(dst []byte, op Op) ([]byte, error) { return appendOp(dst, op), nil },
	}
	dst, err := codec.Append(dst, &e.ops)
	if err != nil {
		panic(err) // AppendValue never fails
	}
	return dst
}

func appendOp(dst []byte, op Op) []byte {
	dst = append(dst, byte(op.Reason))
	dst = binary.BigEndian.AppendUint64(dst, op.At)
	dst = appendString(dst, op.By)
	if op.Kind == Present {
		dst = appendString(binary.AppendUvarint(dst, uint64(op.Weight)), op.Addr)
	}
	if op.Reason == Evicted {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, op.Epoch), uint64(op.Inc))
	}
	if s := op.Settings; s != nil {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(s.Weight)), uint64(s.Copies))
		dst = binary.AppendUvarint(appendString(dst, s.Layout), uint64(s.PointsPerWeight))
		dst = binary.AppendUvarint(dst, uint64(s.Policy))
	}
	return append(dst, op.More...)
}

func appendString(dst []byte, s string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

// ParseEntry decodes an entry. It does not retain data, and allocates at most a small multiple
// of its length. Errors wrap [ErrEncoding] or an error of package vectorclock.
func ParseEntry(data []byte) (*Entry, error) {
	r := reader{rest: data}
	id := r.string(MaxIDLen)
	if id == "" || r.bad {
		return nil, fmt.Errorf("placement: parse entry of %d bytes: missing ID: %w", len(data), ErrEncoding)
	}
	codec := vectorclock.SiblingsCodec[Op]{
		Value:     func(data []byte) (Op, error) { return parseOp(data, id) },
		MaxValues: len(r.rest)/opLenMin + 1,
	}
	ops, err := codec.Decode(r.rest)
	if err != nil {
		return nil, fmt.Errorf("placement: parse entry of %q: %w", id, err)
	}
	return newEntry(id, ops), nil
}

// parseOp decodes the output of appendOp, as an operation on the entry of id.
func parseOp(data []byte, id string) (Op, error) {
	// The reader remembers an error in r.bad, so one check at the end suffices. The arguments of uint are the valid
	// range.
	r := reader{rest: data}
	op := Op{Reason: Reason(r.uint(uint64(Inserted), uint64(Evicted)))}
	op.Kind = op.Reason.kind()
	op.At = r.uint64()
	if op.By = r.string(MaxIDLen); op.By == id {
		op.By = id // share the memory of the two equal strings
	}

	// The reason determines which fields follow.
	if op.Kind == Present {
		op.Weight = uint16(r.uint(0, math.MaxUint16))
		op.Addr = r.string(MaxAddrLen)
	}
	if op.Reason == Evicted {
		op.Epoch = r.uint(0, math.MaxUint64)
		op.Inc = uint32(r.uint(0, math.MaxUint32))
	}

	// An operation on the entry Config may lack settings. It then has no optional fields either, and ends here; see
	// [Op.normal].
	if id == Config && op.Kind == Present && len(r.rest) > 0 {
		op.Settings = &Settings{
			Weight: int(r.uint(0, math.MaxInt32)), Copies: int(r.uint(0, math.MaxInt32)),
			Layout: r.string(MaxIDLen), PointsPerWeight: int(r.uint(0, math.MaxInt32)),
			Policy: Policy(r.uint(0, uint64(RemoveWins))),
		}
	}

	op.More = More(r.rest) // the remaining bytes are the optional fields
	if r.bad || !op.More.valid(id) {
		return Op{}, fmt.Errorf("operation of %d bytes: %w", len(data), ErrEncoding)
	}
	return op, nil
}

// rewrite returns ops with each value replaced by the encoded one in values.
func rewrite(id string, ops vectorclock.Siblings[Op], values map[vectorclock.Dot][]byte) vectorclock.Siblings[Op] {
	var order []vectorclock.Dot
	for dot := range ops.Values() {
		order = append(order, dot)
	}
	codec := vectorclock.SiblingsCodec[Op]{
		AppendValue: func(dst []byte, _ Op) ([]byte, error) { // called in the order of Values
			dst = append(dst, values[order[0]]...)
			order = order[1:]
			return dst, nil
		},
		Value:    func(data []byte) (Op, error) { return parseOp(data, id) },
		MaxBytes: math.MaxInt, MaxWriters: math.MaxInt, MaxValues: math.MaxInt,
	}
	data, err := codec.Append(nil, &ops)
	if err == nil {
		ops, err = codec.Decode(data)
	}
	if err != nil {
		panic(err) // unreachable: the values came from appendOp
	}
	return ops
}

// A reader reads the fields of an encoding. After an error it returns zero values.
type reader struct {
	rest []byte
	bad  bool
}

func (r *reader) take(n uint64) []byte {
	if r.bad || n > uint64(len(r.rest)) {
		r.bad, r.rest = true, nil
		return nil
	}
	taken := r.rest[:n]
	r.rest = r.rest[n:]
	return taken
}

func (r *reader) uint64() uint64 {
	if b := r.take(8); b != nil {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

// uint reads a shortest-form uvarint in the range [least, most].
func (r *reader) uint(least, most uint64) uint64 {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 || n > 1 && v>>(7*(n-1)) == 0 || v < least || v > most {
		r.bad, r.rest = true, nil
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

func (r *reader) string(most int) string {
	s := string(r.take(r.uint(0, uint64(most))))
	r.bad = r.bad || !utf8.ValidString(s)
	return s
}
