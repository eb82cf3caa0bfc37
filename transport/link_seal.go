package transport

import (
	"encoding/binary"

	"github.com/clusterluck/clusterluck/transport/wire"
)

const (
	// recordPlainMax is the number of plaintext bytes that fit in a record.
	recordPlainMax = wire.RecordMax - wire.RecordTag

	// splitMin is the length from which a frame is split. It exceeds ownMin and the longest
	// DATA frame, whose chunk the receiver copies out of a reusable buffer.
	splitMin = max(ownMin, wire.ChunkMax) + 64
)

// sealFrames encrypts complete frames, and appends the records to dst. The caller is the
// writer.
//
// Short frames share records. A frame of at least splitMin bytes is split after its head,
// which contains the length prefix, and the remainder gets a record to itself. The receiver
// thus has the authenticated length first, and decrypts the remainder directly into the
// frame's own buffer. The split is an optimization: any record boundaries are valid.
func (o *outbox) sealFrames(dst, frames []byte) ([]byte, error) {
	sess := o.link.sess
	for {
		head, end := nextSplit(frames)
		if end == 0 {
			return sess.Seal(dst, frames)
		}
		var err error
		if dst, err = sess.Seal(dst, frames[:head]); err != nil {
			return dst, err
		}
		if dst, err = sess.Seal(dst, frames[head:end]); err != nil {
			return dst, err
		}
		frames = frames[end:]
	}
}

// sealChunks is like sealFrames for the bulk lane. It ends records between frames, because
// the receiver would allocate a buffer for a DATA frame that spans two.
func (o *outbox) sealChunks(dst, frames []byte) (_ []byte, err error) {
	for len(frames) > 0 && err == nil {
		end := 0
		for end < len(frames) && end+frameLen(frames[end:]) <= recordPlainMax {
			end += frameLen(frames[end:])
		}
		dst, err = o.link.sess.Seal(dst, frames[:end])
		frames = frames[end:]
	}
	return dst, err
}

// frameLen returns the length of the first frame in b, including its prefix.
func frameLen(b []byte) int { return wire.FrameHeaderLen + int(binary.BigEndian.Uint32(b)) }

// nextSplit returns the offsets at which the head of the first long frame ends, and at
// which that frame ends. It returns zeros if there is no long frame.
func nextSplit(frames []byte) (head, end int) {
	for at := 0; len(frames)-at >= splitMin; at = end {
		n := frameLen(frames[at:])
		if end = at + n; n >= splitMin {
			return max(at+wire.FrameHeaderLen, end-recordPlainMax), end
		}
	}
	return 0, 0
}
