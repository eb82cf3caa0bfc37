package genserver

import (
	"fmt"
	"io"
	"runtime/debug"
	"sync/atomic"
)

// A revocableReader gives a handler access to a local caller's stream until the call ends, when
// ownership returns to the caller.
type revocableReader struct {
	r atomic.Pointer[io.Reader] // nil when the call has ended
}

func newRevocableReader(r io.Reader) *revocableReader {
	l := new(revocableReader)
	l.r.Store(&r)
	return l
}

// Read reads from the caller's stream.
func (l *revocableReader) Read(p []byte) (int, error) {
	r := l.r.Load()
	if r == nil {
		return 0, io.ErrClosedPipe
	}
	return (*r).Read(p)
}

// Close makes later reads fail. It does not close the caller's stream.
func (l *revocableReader) Close() error {
	l.r.Store(nil)
	return nil
}

// requestStream wraps a caller's stream for the kernel. It hides any Close method, which the kernel
// would call.
type requestStream struct{ r io.Reader }

func (l requestStream) Read(p []byte) (int, error) { return read(l.r, p) }

// replyStream wraps a handler's reply stream for the kernel, and recovers from its panics.
type replyStream struct {
	r io.Reader
	k Kernel
}

func (g replyStream) Read(p []byte) (int, error) { return read(g.r, p) }

func (g replyStream) Close() error {
	defer func() {
		if v := recover(); v != nil { // as in read, but no caller receives an error
			failureLogger(g.k).Error("Close of a reply stream panicked", "panic", v, "stack", string(debug.Stack()))
		}
	}()
	closeReader(g.r)
	return nil
}

// read reads from r and converts a panic to an error. It runs in a goroutine of the kernel, where a
// panic would terminate the process.
func read(r io.Reader, p []byte) (n int, err error) {
	defer func() {
		if v := recover(); v != nil {
			n, err = 0, fmt.Errorf("panic while reading from %T: %v", r, v)
		}
	}()
	return r.Read(p)
}
