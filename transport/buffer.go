package transport

import (
	"sync"

	"github.com/clusterluck/clusterluck/transport/wire"
)

// A Buffer is the memory that holds one request and no other; see [Delivery].
type Buffer struct{ b []byte }

// unpooled is the Buffer of every request that was copied out of a slab. Releasing it does
// nothing: such a copy is left to the garbage collector.
var unpooled = new(Buffer)

// bufferStep is the difference in capacity between the size classes of buffers.
const bufferStep = 2 << 10

// bufferMax is the size of the largest buffer. It holds any frame, or a chunked body that needs no credit.
const bufferMax = max(wire.FrameHeaderLen+wire.FrameMax, streamCredit)

// buffers holds the released buffers, by size class.
var buffers [bufferMax/bufferStep + 2]sync.Pool

// newBuffer returns a buffer for n bytes, at most bufferMax, with arbitrary contents.
func newBuffer(n int) *Buffer {
	class := (n + bufferStep - 1) / bufferStep
	if b, ok := buffers[class].Get().(*Buffer); ok {
		return b
	}
	return &Buffer{make([]byte, class*bufferStep)}
}

// Release lets any kernel in the process reuse the memory for another message. The service
// must not use the request's Hdr or Body afterward, and must call Release at most once. A
// buffer that is not released is garbage collected. Release does nothing if b is nil.
func (b *Buffer) Release() {
	if b != nil && len(b.b) > 0 {
		buffers[len(b.b)/bufferStep].Put(b)
	}
}
