package liveness

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"unicode/utf8"
)

// Limits of a record, in bytes.
const (
	NodeMax = 255
	AddrMax = 1024
	ZoneMax = 255
	MetaMax = 1024
)

// ErrRec reports bytes that are not the encoding of a record.
var ErrRec = errors.New("invalid liveness record")

const (
	recVersion = 1
	epochMax   = 1 << 62 // leaves room to supersede every valid epoch
)

// AppendRec appends the canonical encoding of a record: a version byte, and then the fields in
// order. Numbers are uvarints, and strings are length-prefixed.
func AppendRec(dst []byte, r *Rec) []byte {
	dst = append(dst, recVersion)
	dst = appendText(dst, r.Node)
	dst = append(dst, r.UID[:]...)
	dst = binary.AppendUvarint(dst, r.Born)
	dst = binary.AppendUvarint(dst, r.Epoch)
	dst = binary.AppendUvarint(dst, uint64(r.Inc))
	dst = append(dst, byte(r.Status))
	dst = appendText(dst, r.Addr)
	dst = appendText(dst, r.Zone)
	return appendText(dst, r.Meta)
}

func appendText[T string | []byte](dst []byte, s T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

// ParseRec decodes a record, which must fill data. It accepts only the canonical encoding of
// [AppendRec], and does not retain data. Errors wrap [ErrRec].
func ParseRec(data []byte) (*Rec, error) {
	// The parser keeps its first error and then returns zero values, so the fields need no checks of their own.
	p := parser{data: data}
	if v := p.take(1); len(v) == 1 && v[0] != recVersion {
		return nil, fmt.Errorf("unsupported version %d: %w", v[0], ErrRec)
	}
	r := &Rec{Node: p.text("id", NodeMax)}
	copy(r.UID[:], p.take(len(r.UID)))
	r.Born = p.number(math.MaxUint64)
	r.Epoch = p.number(epochMax)
	r.Inc = uint32(p.number(math.MaxUint32))
	if s := p.take(1); len(s) == 1 {
		r.Status = Status(s[0])
	}
	r.Addr = p.text("address", AddrMax)
	r.Zone = p.text("zone", ZoneMax)
	if meta := p.sized("metadata", MetaMax); len(meta) > 0 {
		r.Meta = slices.Clone(meta)
	}

	switch {
	case p.err != nil:
		return nil, p.err
	case len(p.data) > 0:
		return nil, fmt.Errorf("%d trailing bytes: %w", len(p.data), ErrRec)
	case r.Node == "":
		return nil, fmt.Errorf("missing ID: %w", ErrRec)
	case r.Status > Left:
		return nil, fmt.Errorf("unknown status %d: %w", r.Status, ErrRec)
	}
	return r, nil
}

// A parser reads the fields of an encoding. After an error it returns zero values.
type parser struct {
	data []byte
	err  error
}

func (p *parser) fail(what string) {
	if p.err == nil {
		p.err = fmt.Errorf("%s: %w", what, ErrRec)
	}
	p.data = nil
}

func (p *parser) take(n int) []byte {
	if n > len(p.data) {
		p.fail("truncated")
		return nil
	}
	taken := p.data[:n]
	p.data = p.data[n:]
	return taken
}

// number reads a shortest-form uvarint that does not exceed most.
func (p *parser) number(most uint64) uint64 {
	v, n := binary.Uvarint(p.data)
	if n <= 0 || v > most || n > 1 && v>>(7*(n-1)) == 0 {
		p.fail("truncated, oversized or non-canonical varint")
		return 0
	}
	p.data = p.data[n:]
	return v
}

func (p *parser) sized(what string, most int) []byte {
	n := p.number(math.MaxInt32)
	if n > uint64(most) {
		p.fail(fmt.Sprintf("%s of %d bytes exceeds the limit of %d", what, n, most))
		return nil
	}
	return p.take(int(n))
}

func (p *parser) text(what string, most int) string {
	s := p.sized(what, most)
	if !utf8.Valid(s) {
		p.fail(what + " is not valid UTF-8")
		return ""
	}
	return string(s)
}
