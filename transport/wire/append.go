package wire

import (
	"encoding/binary"
	"math"
)

// appendHead appends the head of a CBOR item, its major type and argument, in shortest form.
func appendHead(dst []byte, major byte, n uint64) []byte {
	switch {
	case n < 24:
		return append(dst, major|byte(n))
	case n <= math.MaxUint8:
		return append(dst, major|24, byte(n))
	case n <= math.MaxUint16:
		return append(dst, major|25, byte(n>>8), byte(n))
	case n <= math.MaxUint32:
		return binary.BigEndian.AppendUint32(append(dst, major|26), uint32(n))
	default:
		return binary.BigEndian.AppendUint64(append(dst, major|27), n)
	}
}

func appendUint(dst []byte, n uint64) []byte { return appendHead(dst, majorUint, n) }

func appendBytes(dst, b []byte) []byte {
	return append(appendHead(dst, majorBytes, uint64(len(b))), b...)
}

// appendBytesOrNull appends a byte string, or null for nil.
func appendBytesOrNull(dst, b []byte) []byte {
	if b == nil {
		return append(dst, null)
	}
	return appendBytes(dst, b)
}

func appendName(dst []byte, n Name) []byte {
	if len(n.Text) == 0 {
		return appendUint(dst, uint64(n.Index))
	}
	return append(appendHead(dst, majorText, uint64(len(n.Text))), n.Text...)
}

// begin appends a placeholder for the frame's length, the head of an array with the given number of
// elements, which must be less than 24, and the kind as the first element.
func begin(dst []byte, elements int, k Kind) []byte {
	return append(dst, 0, 0, 0, 0, majorArray|byte(elements), byte(k))
}

// withLane returns the number of elements in a message that has n without its lane. The normal lane is
// omitted.
func withLane(n int, l Lane) int {
	if l != LaneNormal {
		n++
	}
	return n
}

// appendLane appends the lane, unless it is the normal one.
func appendLane(dst []byte, l Lane) []byte {
	if l != LaneNormal {
		dst = append(dst, byte(l))
	}
	return dst
}

// AppendCall appends a CALL frame to dst: a request to the server to, with the
// correlation ID corr and a timeout of ttl milliseconds. A nil hdr means no
// header.
func AppendCall(dst []byte, corr uint64, to Name, ttl uint32, lane Lane, hdr, body []byte) []byte {
	at := len(dst)
	dst = begin(dst, withLane(6, lane), KindCall)
	dst = appendUint(dst, corr)
	dst = appendName(dst, to)
	dst = appendUint(dst, uint64(ttl))
	dst = appendBytesOrNull(dst, hdr)
	dst = appendBytes(dst, body)
	return EndFrame(appendLane(dst, lane), at)
}

// AppendReply appends a REPLY frame to dst: the reply to the call with the
// correlation ID corr.
func AppendReply(dst []byte, corr uint64, body []byte) []byte {
	at := len(dst)
	dst = begin(dst, 3, KindReply)
	dst = appendUint(dst, corr)
	return EndFrame(appendBytes(dst, body), at)
}

// AppendError appends an ERROR frame to dst: an error reply to the call with the
// correlation ID corr. The data may be nil. The code and text are sanitized as by
// [Cut].
func AppendError(dst []byte, corr uint64, code, text string, data []byte) []byte {
	// The compiler does not copy the strings for these conversions.
	return appendError(dst, corr, []byte(code), []byte(text), data)
}

func appendError(dst []byte, corr uint64, code, text, data []byte) []byte {
	at := len(dst)
	dst = begin(dst, 5, KindError)
	dst = appendUint(dst, corr)
	dst = appendFault(dst, code, text)
	return EndFrame(appendBytesOrNull(dst, data), at)
}

// AppendCast appends a CAST frame to dst: a one-way request to the server to. A
// nil hdr means no header.
func AppendCast(dst []byte, to Name, lane Lane, hdr, body []byte) []byte {
	at := len(dst)
	dst = begin(dst, withLane(4, lane), KindCast)
	dst = appendName(dst, to)
	dst = appendBytesOrNull(dst, hdr)
	dst = appendBytes(dst, body)
	return EndFrame(appendLane(dst, lane), at)
}

// AppendMulti appends a MULTI frame to dst: one cast to every server in to, which
// must list 1 to [DstsMax] servers. A nil hdr means no header.
func AppendMulti(dst []byte, to []Name, lane Lane, hdr, body []byte) []byte {
	at := len(dst)
	dst = begin(dst, withLane(4, lane), KindMulti)
	dst = appendHead(dst, majorArray, uint64(len(to)))
	for _, n := range to {
		dst = appendName(dst, n)
	}
	dst = appendBytesOrNull(dst, hdr)
	dst = appendBytes(dst, body)
	return EndFrame(appendLane(dst, lane), at)
}

// AppendData appends a DATA frame to dst: the next chunk of stream sid. The chunk
// must not exceed [ChunkMax] bytes.
func AppendData(dst []byte, sid uint64, chunk []byte) []byte {
	at := len(dst)
	dst = begin(dst, 3, KindData)
	dst = appendUint(dst, sid)
	return EndFrame(appendBytes(dst, chunk), at)
}
