package transport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/clusterluck/clusterluck/transport/wire"
)

// errRepliesFull fails a call when too many replies are waiting to be sent.
var errRepliesFull = fmt.Errorf("too many replies are waiting to be sent: %w", ErrOverload)

// codeRepliesFull is the wire code of errRepliesFull. It differs from the code of
// ErrOverload because the handler has run.
var codeRepliesFull = CodeOfHandler + code(ErrOverload)

// answersHeld limits the unsent long replies of a link to this many times
// Config.BodyMax, or to answersMax if that is greater.
const answersHeld = 16

// codeOf returns the wire code and text of an error.
func codeOf(err error) (code, text string) {
	if remote, ok := errors.AsType[*RemoteError](err); ok {
		return wire.Cut(remote.Code, wire.CodeMax), wire.Shorten(remote.Text, wire.TextMax)
	}
	var c interface{ Code() string }
	if errors.As(err, &c) {
		code = c.Code()
	}
	return wire.Cut(code, wire.CodeMax), wire.Shorten(err.Error(), wire.TextMax)
}

// reply answers a call from the peer. See [outbox.sendReply] for buffered.
func (l *link) reply(corr uint64, body []byte, stream io.Reader, buffered bool) error {
	if len(body) > l.k.config.BodyMax || stream != nil && len(body) > wire.BodyMax {
		err := fmt.Errorf("reply of %d bytes: %w", len(body), ErrTooLarge)
		code, text := codeOf(err)
		l.answerError(corr, code, text, nil)
		return err
	}
	if stream != nil || len(body) > wire.BodyMax {
		return l.replyLong(corr, body, stream)
	}
	return l.out.sendReply(corr, buffered, func(b []byte) []byte { return wire.AppendReply(b, corr, body) })
}

// replyLong sends, in the background, a reply that has a stream or a chunked body.
func (l *link) replyLong(corr uint64, body []byte, stream io.Reader) error {
	// The reply stays in memory until it has been sent, so a peer that does not read must not accumulate replies
	// without limit. owed is the memory of this reply, and most is the limit for all unsent long replies of the link.
	// The inner min prevents an overflow.
	owed := owedFor(body, stream)
	most := max(min(l.k.config.BodyMax, math.MaxInt/answersHeld)*answersHeld, answersMax)
	ctx, ok := l.outs.beginReply(corr, stream != nil, owed, most)
	if !ok {
		l.answerError(corr, codeRepliesFull, errRepliesFull.Error(), nil)
		return errRepliesFull
	}

	body = bytes.Clone(body) // the service may reuse it once this call returns
	l.k.spawnLoose(func() {
		if stream == nil {
			l.sendReplyBody(ctx, corr, body)
			l.outs.endReply(corr, owed)
			return
		}

		o, err := l.openReply(ctx, wire.Msg{Corr: corr, Mode: wire.ModeReplyStream, Body: body})
		l.outs.endReply(corr, owed) // the reply counts as sent once its stream is open, which may then last for long
		if err != nil {
			closeReader(stream)
			return
		}
		l.pump(context.Background(), o, stream)
	})
	return nil
}

// owedFor estimates the memory that a long reply occupies until it has been sent.
func owedFor(body []byte, stream io.Reader) int {
	if stream != nil {
		return len(body) + 4<<10
	}
	return len(body)
}

// sendReplyBody sends a reply in chunks. It fails only if the call or the link has ended, so there
// is no error to report.
func (l *link) sendReplyBody(ctx context.Context, corr uint64, body []byte) {
	o, err := l.openReply(ctx, wire.Msg{Corr: corr, Mode: wire.ModeReply, HasSize: true, Size: uint64(len(body))})
	if err == nil {
		_ = l.writeBody(ctx, o, body)
	}
}

// openReply opens the stream of a reply, and sends m as its OPEN frame.
func (l *link) openReply(ctx context.Context, m wire.Msg) (*outStream, error) {
	o, err := l.takeReplySlot(ctx, slotKindOf(m.Mode))
	if err != nil {
		l.in.closeCall()
		return nil, err
	}

	m.Kind, m.Sid = wire.KindOpen, o.sid
	if err := l.out.sendReply(m.Corr, false, func(b []byte) []byte { return wire.Append(b, &m) }); err != nil {
		l.outs.remove(o.sid)
		return nil, err
	}
	return o, nil
}

// takeReplySlot opens a stream. At the limit, it waits for as long as the caller may be waiting.
func (l *link) takeReplySlot(ctx context.Context, kind slotKind) (*outStream, error) {
	// ctx misses a CANCEL that arrived before the service replied.
	ctx, cancel := context.WithDeadline(ctx, l.in.lastDeadline())
	defer cancel()
	for {
		o, freed, err := l.outs.open(streamClass{kind: kind}, "")
		if o != nil || err != nil {
			return o, err
		}
		if err := l.awaitSlot(ctx, kind, freed); err != nil {
			return nil, err
		}
	}
}

// closeReader closes r if it is an [io.Closer].
func closeReader(r io.Reader) {
	if c, ok := r.(io.Closer); ok {
		c.Close()
	}
}

// answerError fails a call from the peer.
func (l *link) answerError(corr uint64, code, text string, data []byte) error {
	if len(data) > wire.BodyMax {
		data, text = nil, text+wire.DataOmitted
	}
	return l.out.sendReply(corr, false, func(b []byte) []byte { return wire.AppendError(b, corr, code, text, data) })
}

// dropped tells the peer that n of its casts were discarded. If the link has failed, it
// reports a Lost event on this node instead.
func (l *link) dropped(name string, n uint64, code string) {
	frame := func(b []byte, to wire.Name) []byte { return wire.AppendDropped(b, to, n, code, "") }
	if l.hasFinishedWriting() || !l.out.controlNamed(name, frame) {
		l.k.lost(l.about.ID, name, n, code)
	}
}

// down tells one of the peer's monitors that its server has terminated.
func (l *link) down(corr uint64, code, text string) {
	l.out.control(func(b []byte) []byte { return wire.AppendDown(b, corr, code, text) })
}
