package genserver

import (
	"context"
	"fmt"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// HandleBorrowed is like [Handle] for a request of type []byte, but fn only borrows the body.
// A remote body is passed in the memory that the kernel received it in. The memory of one between
// 16 and 256 KiB is reused for later messages, which saves an allocation per message and the garbage
// collection that it causes.
//
// The body is valid only until fn returns. It is then overwritten by other messages, possibly
// those of other senders, so fn must copy any part that it keeps or passes to [Async], to
// [From.Reply] of another call, or to a local [Cast]. The reply that fn returns may refer to
// the body.
func HandleBorrowed[Rep any](s *Server, event string, fn func(ctx context.Context, from From, body []byte) (Rep, error)) {
	s.register(event, &borrowing[Rep]{typed[[]byte, Rep]{fn: fn}})
}

// borrowing is the handler that HandleBorrowed registers.
type borrowing[Rep any] struct{ typed[[]byte, Rep] }

// serve passes the handler the bytes of a remote request in place, and then returns their buffer to the kernel.
func (h *borrowing[Rep]) serve(ctx context.Context, from *From, it *item) (any, error) {
	p, isEncoded := it.value.(*payload) // a payload is a value that is still encoded
	if it.from == nil || !isEncoded {
		// There is no buffer to borrow: the request is local, or a parent has already decoded it.
		return h.typed.serve(ctx, from, it)
	}

	// A plain byte string needs no copy. Any other encoding takes the general decoder.
	encoded := *p
	body, ok := wire.ParseBytes(encoded)
	if !ok {
		var err error
		body, err = decode[[]byte](encoded)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", transport.ErrBadRequest, err)
		}
	}

	rep, err := h.fn(ctx, *from, body)
	if err != nil {
		return nil, handlerError(err) // the buffer is not reused, because the error may refer to it
	}

	// The reply may refer to the body, so it is encoded here, before the buffer is released.
	defer it.from.buffer.Release()
	if from.call == nil { // a cast has no reply
		return nil, nil
	}

	// Encode into s.reply, which the server reuses for each such reply. That is safe because the transport copies the
	// reply before the next handler runs. AppendPlain is a fast path for simple types.
	s := from.to
	s.reply, ok = wire.AppendPlain(s.reply[:0], rep)
	if !ok {
		s.reply, err = appendValue(s.ep.k, s.reply[:0], rep, ofCall)
		if err != nil {
			return nil, badReply(err)
		}
	}
	return &s.reply, nil
}
