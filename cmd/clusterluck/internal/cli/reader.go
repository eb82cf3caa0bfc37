package cli

import (
	"context"
	"errors"
	"io"
	"time"
)

// ErrUnread is the cause with which [WhileRead] cancels its context.
var ErrUnread = errors.New("the output pipe was closed")

// unreadPause is the interval between checks for a closed pipe.
const unreadPause = 200 * time.Millisecond

// WhileRead returns a context that is also canceled when the reader of an output stream
// exits, as head does. Otherwise a command that waits for events would notice only at its
// next write.
func WhileRead(ctx context.Context, stream any) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	if s, ok := stream.(interface{ Fd() uintptr }); ok {
		fd := s.Fd() // read it now: the caller may close the stream once the command ends
		go func() {
			for !unread(fd) {
				select {
				case <-time.After(unreadPause):
				case <-ctx.Done():
					return
				}
			}
			cancel(ErrUnread)
		}()
	}
	return ctx, func() { cancel(nil) }
}

// Until returns a reader of stream whose reads return when ctx ends. A blocked read of stream
// then continues in the background, and its data is discarded.
func Until(ctx context.Context, stream io.Reader) io.Reader {
	return readerFunc(func(p []byte) (int, error) {
		type result struct {
			n   int
			err error
		}
		read, done := make([]byte, len(p)), make(chan result, 1)
		go func() {
			n, err := stream.Read(read)
			done <- result{n, err}
		}()
		select {
		case r := <-done:
			return copy(p, read[:r.n]), r.err
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	})
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }
