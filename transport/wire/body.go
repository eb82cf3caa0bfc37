package wire

import (
	"bytes"
	"fmt"
	"math"
	"sync"

	"github.com/fxamacker/cbor/v2"
)

// What encodes and decodes bodies. The options are part of the format and never
// change; the pool holds empty buffers, for which nothing but garbage differs.
var (
	encoder = mustEncoder()
	decoder = mustDecoder(ItemsMax)
	patient = mustDecoder(math.MaxInt32)
	buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}
)

func mustEncoder() cbor.UserBufferEncMode {
	o := cbor.CoreDetEncOptions()
	o.Time, o.TimeTag = cbor.TimeRFC3339NanoUTC, cbor.EncTagNone
	o.TagsMd = cbor.TagsForbidden
	m, err := o.UserBufferEncMode()
	if err != nil {
		panic(err)
	}
	return m
}

func mustDecoder(items int) cbor.DecMode {
	m, err := cbor.DecOptions{
		DupMapKey:         cbor.DupMapKeyEnforcedAPF,
		MaxNestedLevels:   NestMax,
		MaxArrayElements:  items,
		MaxMapPairs:       items,
		IndefLength:       cbor.IndefLengthForbidden,
		TagsMd:            cbor.TagsForbidden,
		UTF8:              cbor.UTF8RejectInvalid,
		FieldNameMatching: cbor.FieldNameMatchingCaseSensitive,
	}.DecMode()
	if err != nil {
		panic(err)
	}
	return m
}

// Marshal encodes v as a message body. It uses core deterministic CBOR, so equal
// values produce identical bytes. Structs and struct tags are handled as
// documented by fxamacker/cbor. A time.Time is encoded as an RFC 3339 string in
// UTC with nanosecond precision, and a big.Int as a plain integer if it fits.
//
// Marshal returns an error if v cannot be represented in CBOR without tags, for
// example a function, a channel or an integer of more than 64 bits. It does not
// check the limits that [Unmarshal] enforces: [NestMax], [ItemsMax] and valid
// UTF-8. It does not detect cycles, so v must not contain one.
func Marshal(v any) ([]byte, error) {
	b, err := encoder.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("wire: encode body of type %T: %w", v, err)
	}
	return b, nil
}

// AppendValue appends the [Marshal] encoding of v to dst. It allocates no buffer
// of its own if dst has enough capacity. On error it returns dst unchanged.
func AppendValue(dst []byte, v any) ([]byte, error) {
	if extended, ok := AppendPlain(dst, v); ok {
		return extended, nil
	}
	// The library takes a buffer through an interface, which moves it to the heap.
	buf := buffers.Get().(*bytes.Buffer)
	*buf = *bytes.NewBuffer(dst)
	err := encoder.MarshalToBuffer(v, buf)
	extended := buf.Bytes()
	*buf = bytes.Buffer{}
	buffers.Put(buf)
	if err != nil {
		return dst, fmt.Errorf("wire: encode body of type %T: %w", v, err)
	}
	return extended, nil
}

// Unmarshal decodes a message body into the value that v points to, as documented
// by fxamacker/cbor. The body must be exactly one CBOR item. Unknown struct
// fields are ignored, and field names are case-sensitive.
//
// Unmarshal returns an error if data is malformed, does not match the type of v,
// or contains any of the following: more than [NestMax] levels of nesting, an
// array or map with more than [ItemsMax] elements, an indefinite-length item, a
// tag, a duplicate map key, or a string that is not valid UTF-8. After an error,
// v may be partially filled.
//
// Declared lengths are checked against the input before anything is allocated.
// Decoding into an empty interface allocates at most 192 bytes per input byte,
// plus a few hundred bytes. Decoding into a slice or map of structs can allocate
// one whole element per input byte, because an empty struct takes one byte in
// CBOR whatever its size in memory.
func Unmarshal(data []byte, v any) error {
	if ParsePlain(data, v) {
		return nil
	}
	return unmarshal(decoder, data, v)
}

// UnmarshalOwn is like [Unmarshal], but does not apply the [ItemsMax] limit. Use
// it only for trusted data that the program encoded itself, such as a state file.
func UnmarshalOwn(data []byte, v any) error { return unmarshal(patient, data, v) }

func unmarshal(d cbor.DecMode, data []byte, v any) error {
	if err := d.Unmarshal(data, v); err != nil {
		return fmt.Errorf("wire: decode body into %T: %w", v, err)
	}
	return nil
}
