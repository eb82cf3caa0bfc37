package genserver

import (
	"errors"
	"fmt"
	"sync"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// buffers pools the scratch buffers for encodings that the kernel copies.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

// bufferMax is the largest capacity of a buffer that is reused.
const bufferMax = 2 * wire.BodyMax

// pooledMax is like bufferMax for the pool, which the garbage collector empties. It covers the bodies of up
// to 256 KiB in which bulk data is best sent, and the capacity that append adds to them.
const pooledMax = 384 << 10

func putBuffer(buf *[]byte, b []byte) {
	if cap(b) <= pooledMax {
		*buf = b[:0]
		buffers.Put(buf)
	}
}

// appendValue appends the encoding of a request or reply that k sends. The value may
// be a payload, which is encoded already. Every value is encoded here, except the
// replies that [wire.AppendPlain] accepts.
//
// A value that does not decode into its own type may still decode into the receiver's.
// It is refused only if it is the value of a cast, because the sender of a cast would not
// get the receiver's error.
func appendValue(k Kernel, dst []byte, value any, of kind) ([]byte, error) {
	if p, ok := value.(*payload); ok {
		return append(dst, *p...), nil
	}
	b, err := wire.AppendBody(dst, value, func(o *wire.Omission) {
		if w, ok := k.(interface{ WarnOmitted(*wire.Omission) }); ok {
			w.WarnOmitted(o)
		}
	})
	if err != nil && of == ofCall && errors.Is(err, wire.ErrUndecodable) {
		return wire.AppendValue(dst, value)
	}
	return b, err
}

// encoded returns the encoding of a value in newly allocated memory, or the bytes of a payload without
// copying them.
func encoded(k Kernel, value any) ([]byte, error) {
	if p, ok := value.(*payload); ok {
		return *p, nil
	}
	buf := buffers.Get().(*[]byte)
	b, err := appendValue(k, (*buf)[:0], value, ofCall)
	own := append([]byte(nil), b...)
	putBuffer(buf, b)
	return own, err
}

// encodeRequest converts the value of a local request to the form in which a remote one arrives.
func encodeRequest(k Kernel, value any, of kind) (*payload, error) {
	b, err := appendValue(k, nil, value, of)
	if err != nil {
		return nil, unencodableRequest(err)
	}
	return new(payload(b)), nil
}

// encodeAnswer converts the result of a local call to the form that a remote caller would receive. It
// implements EncodeLocal for replies.
func encodeAnswer(k Kernel, value any, err error) (any, error) {
	if err != nil {
		return nil, plain(err)
	}
	s, isStream := value.(*streamed)
	if isStream {
		value = s.value
	}
	b, err := appendValue(k, nil, value, ofCall)
	p := payload(b)
	switch {
	case err != nil && isStream:
		closeReader(s.body)
		return nil, badReply(err)
	case err != nil:
		return nil, badReply(err)
	case isStream:
		return &streamed{&p, s.body}, nil
	}
	return &p, nil
}

// appendBody appends the body of a remote request, the CBOR array [event, value].
func appendBody(k Kernel, dst []byte, event string, value any, of kind) ([]byte, error) {
	if err := checkText(event); err != nil {
		return dst, fmt.Errorf("event: %w", err)
	}
	b := append(dst, 0x82)
	if n := len(event); n < 24 {
		b = append(b, 0x60|byte(n))
	} else {
		b = append(b, 0x78, byte(n))
	}
	b, err := appendValue(k, append(b, event...), value, of)
	if err != nil {
		return dst, unencodableRequest(err)
	}
	return b, nil
}

// unencodableRequest returns the error of a sender that cannot encode its request. It matches
// [transport.ErrBadRequest], whose own text describes the receiver's side.
func unencodableRequest(err error) error {
	return fmt.Errorf("request could not be encoded: %.0w%w", transport.ErrBadRequest, err)
}
