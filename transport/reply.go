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

// errRepliesFull is what a call ends with whose answer would be one too many.
var errRepliesFull = fmt.Errorf("too many replies are waiting to be sent: %w", ErrOverload)

// codeRepliesFull says the same on the wire. The handler ran: it is no plain overload.
var codeRepliesFull = CodeOfHandler + code(ErrOverload)

// answersHeld is how many longest bodies the long answers may be that a peer has
// not taken, if that is more than answersMax.
const answersHeld = 16

// codeOf returns how an error is written on the wire.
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

// reply answers a call of the peer.
func (l *link) reply(corr uint64, body []byte, stream io.Reader) error {
	if len(body) > l.k.config.BodyMax || stream != nil && len(body) > wire.BodyMax {
		err := fmt.Errorf("reply of %d bytes: %w", len(body), ErrTooLarge)
		code, text := codeOf(err)
		l.answerError(corr, code, text, nil)
		return err
	}
	if stream != nil || len(body) > wire.BodyMax {
		return l.replyLong(corr, body, stream)
	}
	return l.out.sendReply(corr, func(b []byte) []byte { return wire.AppendReply(b, corr, body) })
}

// replyLong answers with a stream, or with a body that goes in chunks.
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

// owedFor returns how many bytes this node keeps for an answer that goes in chunks,
// about.
func owedFor(body []byte, stream io.Reader) int {
	if stream != nil {
		return len(body) + 4<<10
	}
	return len(body)
}

// sendLong sends an answer as a stream, once there is room for one more.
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
	if err := l.out.sendReply(corr, func(b []byte) []byte { return wire.Append(b, &m) }); err != nil {
		l.outs.remove(o.sid)
		return err
	}
	if stream != nil {
		l.pump(ctx, o, stream)
		return nil
	}
	return l.writeBody(ctx, o, body)
}

// closeReader closes r if it can be closed.
func closeReader(r io.Reader) {
	if c, ok := r.(io.Closer); ok {
		c.Close()
	}
}

// answerError answers a call of the peer with an error.
func (l *link) answerError(corr uint64, code, text string, data []byte) error {
	if len(data) > wire.BodyMax {
		data, text = nil, wire.Cut(text, wire.TextMax-40)+" (error data too large to send)"
	}
	return l.out.sendReply(corr, func(b []byte) []byte { return wire.AppendError(b, corr, code, text, data) })
}

// dropped tells the peer that n of its casts were discarded. If the link has failed, it
// reports a Lost event on this node instead.
func (l *link) dropped(name string, n uint64, code string) {
	frame := func(b []byte, to wire.Name) []byte { return wire.AppendDropped(b, to, n, code, "") }
	if !l.out.controlNamed(name, frame) {
		l.k.lost(l.about.ID, name, n, code)
	}
}

// down tells a monitor of the peer that what it watches ended.
func (l *link) down(corr uint64, code, text string) {
	l.out.control(func(b []byte) []byte { return wire.AppendDown(b, corr, code, text) })
}
