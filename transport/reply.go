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
	var remote *RemoteError
	if errors.As(err, &remote) {
		return wire.Cut(remote.Code, wire.CodeMax), wire.Cut(remote.Text, wire.TextMax)
	}
	var c interface{ Code() string }
	if errors.As(err, &c) {
		code = c.Code()
	}
	return wire.Cut(code, wire.CodeMax), wire.Cut(err.Error(), wire.TextMax)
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
	if !l.outs.owe(owedFor(body, stream), max(min(l.k.config.BodyMax, math.MaxInt/answersHeld)*answersHeld, answersMax)) {
		l.answerError(corr, codeRepliesFull, errRepliesFull.Error(), nil)
		return errRepliesFull
	}
	body = bytes.Clone(body)
	l.k.spawnLoose(func() {
		if err := l.sendLong(corr, body, stream); err != nil {
			closeReader(stream)
		}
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

// sendLong waits until the stream limit allows another reply stream, and sends the
// reply.
func (l *link) sendLong(corr uint64, body []byte, stream io.Reader) error {
	ctx := context.Background()
	o, err := l.outs.openAnswer(owedFor(body, stream))
	if err != nil {
		return err
	}
	m := wire.Msg{Kind: wire.KindOpen, Sid: o.sid, Corr: corr}
	if stream != nil {
		m.Mode, m.Body = wire.ModeReplyStream, body
	} else {
		m.Mode, m.HasSize, m.Size = wire.ModeReply, true, uint64(len(body))
	}
	if err := l.out.sendReply(corr, false, func(b []byte) []byte { return wire.Append(b, &m) }); err != nil {
		l.outs.remove(o.sid)
		return err
	}
	if stream != nil {
		l.pump(ctx, o, stream)
		return nil
	}
	return l.writeBody(ctx, o, body)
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
		data, text = nil, wire.Cut(text, wire.TextMax-40)+" (error data too large to send)"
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
