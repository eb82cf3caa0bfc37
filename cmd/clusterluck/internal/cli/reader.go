package cli

import (
	"context"
	"errors"
	"io"
	"time"
)

// ErrUnread is the cause of the end of a context of [WhileRead].
var ErrUnread = errors.New("the output pipe was closed")

// unreadPause is the time between two looks whether somebody reads.
const unreadPause = 200 * time.Millisecond

// WhileRead returns a context that also ends when nobody is left to read a stream, such as a
// pipe to head. A command that waits for news would learn that only when it has some.
func WhileRead(ctx context.Context, stream any) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	if s, ok := stream.(interface{ Fd() uintptr }); ok {
		fd := s.Fd() // whoever has the stream may close it once the command has ended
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

// Until returns what reads a stream until ctx ends. A read that waits then goes on for as long as
// the process, and what it reads is lost.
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
