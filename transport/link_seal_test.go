package transport_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// A sentFrame is a message as a peer received it.
type sentFrame struct {
	body    []byte
	records []int // the number of its bytes in each record that it spans
	last    bool  // it ends where a record ends
}

// readFrames reads until n messages of the given kind have arrived, and returns them.
func readFrames(t *testing.T, e *fakePeer, kind wire.Kind, n int) (frames []sentFrame) {
	t.Helper()
	e.conn.SetReadDeadline(time.Now().Add(20 * time.Second))
	var stream []byte
	var records []int
	for len(frames) < n {
		held := len(stream)
		var err error
		if stream, err = e.s.Read(stream); err != nil {
			t.Fatal(err)
		}
		for {
			body, rest, ok, err := wire.ParseFrame(stream, wire.FrameMax)
			if err != nil {
				t.Fatal(err)
			}
			if !ok {
				break
			}
			var m wire.Msg
			if err := wire.Parse(body, &m); err != nil {
				t.Fatal(err)
			}
			if m.Kind == kind {
				frames = append(frames, sentFrame{m.Body, append(records, len(stream)-len(rest)-held), len(rest) == 0})
			}
			stream, records, held = rest, nil, 0
		}
		if len(stream) > held {
			records = append(records, len(stream)-held)
		}
	}
	return frames
}

// A long frame arrives as a short head and one record that holds nothing else, so that the
// receiver need not copy it. Short frames are not split.
func TestLongFramesEndInTheirOwnRecord(t *testing.T) {
	const plainMax = wire.RecordMax - wire.RecordTag
	sizes := []int{10, 16_000, 17_000, 17_000, 100, 100, 40_000, 64 << 10, 64 << 10, 1, wire.BodyMax}
	for size := plainMax - 16; size <= plainMax; size++ { // frames around the size of a record
		sizes = append(sizes, size)
	}
	for part := range slices.Chunk(sizes, 11) { // each part fits in the peer's window
		t.Run(fmt.Sprint("from=", part[0]), func(t *testing.T) {
			k := node(t, "sender", nil)
			e := newFakePeer(t, k)
			awaitLinks(t, k, 1)
			for i, size := range part {
				if err := k.Cast(t.Context(), "evil", "box", transport.Message{Body: bytes.Repeat([]byte{byte(i)}, size)}); err != nil {
					t.Fatal(err)
				}
			}
			for i, f := range readFrames(t, e, wire.KindCast, len(part)) {
				size := part[i]
				if !bytes.Equal(f.body, bytes.Repeat([]byte{byte(i)}, size)) {
					t.Fatalf("body %d, of %d bytes, is not what was sent", i, size)
				}
				if size < 17_000 {
					if len(f.records) != 1 {
						t.Errorf("a body of %d bytes spans records of %v bytes, want one record", size, f.records)
					}
					continue
				}
				if len(f.records) != 2 || !f.last || f.records[0] != wire.FrameHeaderLen && f.records[1] != plainMax {
					t.Errorf("a body of %d bytes spans records of %v bytes (ends the last: %v), want a minimal head and one record", size, f.records, f.last)
				}
			}
		})
	}
}
