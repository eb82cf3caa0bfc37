package codec

import (
	"bytes"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/message"
)

// Pings and acks are nearly all of an idle cluster's traffic, and the CBOR library would spend
// a tenth of an idle member's CPU time on them. This file encodes and decodes those without
// records directly. The bytes are the same.

// appendProbe appends a ping or an ack that has only numeric fields and no timestamps. For any
// other message it appends nothing, and reports false.
func appendProbe(dst []byte, m *message.Probe) ([]byte, bool) {
	if m.Time != 0 || m.Asked != 0 {
		return dst, false
	}

	var fields [keyRound + 1]uint64 // by key; a field that is zero is omitted
	kind := kindPing
	switch p := m.Body.(type) {
	case *liveness.Ping:
		if p.For != "" || len(p.Recs) > 0 {
			return dst, false
		}
		fields[keySeq], fields[keyRound] = uint64(p.Seq), uint64(p.Round)
	case *liveness.Ack:
		if len(p.Recs) > 0 {
			return dst, false
		}
		kind = kindAck
		fields[keySeq], fields[keyRound] = uint64(p.Seq), uint64(p.Round)
		if p.Reach {
			fields[keyReach] = cborTrue
		}
	default:
		return dst, false
	}
	sums := [...]uint64{m.Digest.Placement, m.Digest.Liveness, m.Digest.Broadcasts}
	fields[keyDigest] = uint64(count(sums[:])) // the length of the digest's own map

	// Write a CBOR map, whose first byte includes its number of entries. The keys ascend, as in the library's encoding.
	dst = append(dst, kind, cborMap|byte(count(fields[:])))
	for key, v := range fields {
		if v == 0 {
			continue
		}
		dst = append(dst, byte(key))
		switch key {
		case keyReach:
			dst = append(dst, cborTrue)
		case keyDigest:
			dst = append(dst, cborMap|byte(v))
			dst = appendSums(dst, sums[:])
		default:
			dst = appendUint(dst, v)
		}
	}
	return dst, true
}

// appendSums appends the nonzero hashes of a digest as map entries, whose keys start at 1.
func appendSums(dst []byte, sums []uint64) []byte {
	for i, sum := range sums {
		if sum != 0 {
			dst = appendUint(append(dst, byte(i+1)), sum)
		}
	}
	return dst
}

// Map keys, as in the tags of [ping] and [ack].
const (
	keySeq    = 1
	keyReach  = 2 // only in an ack
	keyDigest = 4
	keyRound  = 5
)

// First bytes of CBOR items.
const (
	cborMap  = 0xa0
	cborTrue = 0xf5
)

func count(fields []uint64) (n int) {
	for _, v := range fields {
		if v != 0 {
			n++
		}
	}
	return n
}

func appendUint(dst []byte, v uint64) []byte {
	switch {
	case v < 24:
		return append(dst, byte(v))
	case v < 1<<8:
		return append(dst, 24, byte(v))
	case v < 1<<16:
		return append(dst, 25, byte(v>>8), byte(v))
	case v < 1<<32:
		return append(dst, 26, byte(v>>24), byte(v>>16), byte(v>>8), byte(v))
	}
	return append(dst, 27, byte(v>>56), byte(v>>48), byte(v>>40), byte(v>>32), byte(v>>24), byte(v>>16), byte(v>>8), byte(v))
}

// parseProbe decodes the output of [appendProbe]. It reports false for any other input, which
// the caller then passes to the CBOR library.
func parseProbe(data []byte) (*message.Probe, bool) {
	// Read the map. Any key or value that appendProbe would not write clears r.ok.
	r := probeReader{rest: data[1:], ok: true}
	var fields [keyRound + 1]uint64 // by key
	var digest message.Digest
	for n := r.mapLen(); n > 0 && r.ok; n-- {
		switch key := r.uint(); {
		case key == keyDigest:
			digest = r.digest()
		case key == keyReach && data[0] == kindAck:
			fields[key] = uint64(r.byte())
			r.ok = r.ok && fields[key] == cborTrue
		case key == keySeq || key == keyRound:
			fields[key] = r.uint()
			r.ok = r.ok && fields[key] < 1<<32
		default:
			r.ok = false
		}
	}
	if !r.ok || len(r.rest) > 0 {
		return nil, false
	}

	m := &message.Probe{Digest: digest}
	seq, round := uint32(fields[keySeq]), uint32(fields[keyRound])
	if data[0] == kindPing {
		m.Body = &liveness.Ping{Seq: seq, Round: round}
	} else {
		m.Body = &liveness.Ack{Seq: seq, Round: round, Reach: fields[keyReach] != 0}
	}

	// The loop accepts duplicate keys, and numbers that are not in shortest form. Encoding the message again, and
	// comparing the bytes, rejects such input.
	var buf [64]byte
	canonical, _ := appendProbe(buf[:0], m)
	return m, bytes.Equal(canonical, data)
}

type probeReader struct {
	rest []byte
	ok   bool
}

func (r *probeReader) byte() byte {
	if len(r.rest) == 0 {
		r.ok = false
		return 0
	}
	b := r.rest[0]
	r.rest = r.rest[1:]
	return b
}

func (r *probeReader) mapLen() int {
	b := r.byte()
	r.ok = r.ok && b&^0x0f == cborMap
	return int(b &^ cborMap)
}

func (r *probeReader) digest() (d message.Digest) {
	for n := r.mapLen(); n > 0 && r.ok; n-- {
		switch r.uint() {
		case 1:
			d.Placement = r.uint()
		case 2:
			d.Liveness = r.uint()
		case 3:
			d.Broadcasts = r.uint()
		default:
			r.ok = false
		}
	}
	return d
}

func (r *probeReader) uint() uint64 {
	b := r.byte()
	if b < 24 {
		return uint64(b)
	}
	n := 1 << (b - 24)
	if b > 27 || len(r.rest) < n {
		r.ok = false
		return 0
	}
	var v uint64
	for _, c := range r.rest[:n] {
		v = v<<8 | uint64(c)
	}
	r.rest = r.rest[n:]
	return v
}
