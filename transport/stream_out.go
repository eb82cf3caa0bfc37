package transport

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/transport/wire"
)

// An outStream is a stream that this node writes on a link.
type outStream struct {
	sid    uint64
	kind   slotKind
	castTo string      // the server, if it is the body of a cast
	whole  atomic.Bool // all chunks and the END are in the outbox
	mu     sync.Mutex
	credit int64
	err    error // the reader stopped, or the link is gone
	more   cond  // signaled when credit or err changes
}

// errUnread reports that the reader closed the stream.
var errUnread = errors.New("stream closed by its reader")

// grant lets the writer send n more bytes.
func (o *outStream) grant(n uint64) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if n > creditMax || o.credit+int64(n) > creditMax {
		return protocolError("stream %d: credit of %d bytes exceeds the limit", o.sid, n)
	}
	o.credit += int64(n)
	o.more.broadcast()
	return nil
}

// stop makes the writer fail with err.
func (o *outStream) stop(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.err == nil {
		o.err = err
	}
	o.more.broadcast()
}

// spend waits for credit and takes at most n bytes of it.
func (o *outStream) spend(ctx context.Context, n int) (int, error) {
	for {
		o.mu.Lock()
		switch {
		case o.err != nil:
			o.mu.Unlock()
			return 0, o.err
		case o.credit > 0:
			n = int(min(int64(n), o.credit))
			o.credit -= int64(n)
			o.mu.Unlock()
			return n, nil
		}
		more := o.more.wait()
		o.mu.Unlock()
		select {
		case <-more:
		case <-ctx.Done():
			return 0, ctxError(ctx)
		}
	}
}

// beginStream prepares for writing a stream. The caller decrements l.pumps afterward.
func (l *link) beginStream() {
	l.pumps.Add(1)
	if l.calls.len() > 1 || l.in.openCalls() > 0 { // other calls are in flight already
		l.beside.Add(1)
	}
	l.probe(time.Now())
}

// writeBody sends a body in chunks, blocking for credit.
//
// The stream of a cast stays open until the peer stops it, which confirms the cast.
func (l *link) writeBody(ctx context.Context, o *outStream, body []byte) (err error) {
	defer func() {
		if err != nil || o.castTo == "" {
			l.outs.remove(o.sid)
		}
	}()
	l.beginStream()
	defer l.pumps.Add(-1)
	for len(body) > 0 {
		n, err := o.spend(ctx, min(len(body), pieceMax))
		if err == nil {
			err = l.out.sendData(ctx, o.sid, body[:n])
		}
		if err != nil {
			l.out.sendEnd(o, err)
			return err
		}
		body = body[n:]
	}
	return l.out.sendEnd(o, nil)
}

// pump streams the contents of r, and then closes r if it is an [io.Closer].
func (l *link) pump(ctx context.Context, o *outStream, r io.Reader) {
	defer l.outs.remove(o.sid)
	defer closeReader(r)
	l.beginStream()
	defer l.pumps.Add(-1)
	buf := make([]byte, wire.ChunkMax)
	for {
		// Take flow-control credit before reading, so that no data is read that cannot be sent.
		n, err := o.spend(ctx, len(buf))
		if err != nil {
			l.out.sendEnd(o, err)
			return
		}
		got, readErr := r.Read(buf[:n])
		o.unspend(n - got)
		if got > 0 {
			if err := l.out.sendData(ctx, o.sid, buf[:got]); err != nil {
				l.out.sendEnd(o, err)
				return
			}
		}

		switch {
		case errors.Is(readErr, io.EOF):
			l.out.sendEnd(o, nil)
			return
		case readErr != nil:
			l.out.sendEnd(o, readErr)
			return
		case got == len(buf) && got < pieceMax:
			// The reader has filled the small buffer, so use a larger one. A short or slow stream never needs it.
			buf = make([]byte, pieceMax)
		}
	}
}

// unspend returns unused credit.
func (o *outStream) unspend(n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.credit += int64(n)
}
