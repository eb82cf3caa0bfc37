package transport

import (
	"context"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/transport/internal/pace"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// pieceMax is the number of bytes that a stream sends in one turn. Its chunks fit in one
// record.
const pieceMax = 3 * wire.ChunkMax

// sendData sends up to pieceMax bytes of the stream sid. It blocks while the pacer or the bulk lane has no capacity.
// The pacer limits the stream data in flight, so that a transfer does not delay calls. The bulk lane is the part of the
// outbox that buffers stream data.
func (o *outbox) sendData(ctx context.Context, sid uint64, data []byte) error {
	o.mu.Lock()
	if o.pacer == nil {
		o.pacer = pace.NewPacer()
	}
	p := o.pacer
	o.mu.Unlock()

	// Streams take turns, so that one of them cannot starve the others.
	if !p.AwaitTurn(ctx) {
		return ctxError(ctx)
	}
	defer p.EndTurn()

	for len(data) > 0 {
		n, now, err := o.lockForData(ctx, p)
		if err != nil {
			return err
		}
		n = min(n, len(data))
		b := &o.fill.lanes[laneBulk]
		for chunk := range slices.Chunk(data[:n], wire.ChunkMax) {
			*b = wire.AppendData(*b, sid, chunk)
		}

		// At intervals the pacer asks for a mark: a ping behind the chunks, whose PONG confirms that they have arrived.
		if p.Add(n, now) {
			*b = o.link.appendMark(*b, p.Mark(now))
		}
		data = data[n:]
		o.unlockAndFlushSoon()
	}
	return nil
}

// lockForData waits until the pacer p and the bulk lane allow more chunks, and returns with o locked. It returns the
// number of bytes that may be sent, and the current time. After an error o is unlocked.
func (o *outbox) lockForData(ctx context.Context, p *pace.Pacer) (int, time.Time, error) {
	for {
		if err := o.lock(); err != nil {
			return 0, time.Time{}, err
		}
		now, b := time.Now(), &o.fill.lanes[laneBulk]
		p.Observe(o.link.beside.Load(), now) // the pacer is stricter while requests share the link

		// Without a time limit, the wait below lasts until the writer takes the batch or a PONG confirms chunks.
		var limit *timeLimit
		switch n, wait := p.Allow(now); {
		case len(*b) > laneMax-pieceMax:
			// The lane has no room for another piece.
		case n > 0:
			return n, now, nil
		case wait > 0:
			// The pacer spreads the chunks over time, and the next chunk is not due yet.
			limit = &timeLimit{deadline: now.Add(wait)}
		case p.Pending() == 0:
			// Too many bytes are unconfirmed, and no PONG is on its way to confirm them. That happens if the pacer has
			// reduced its allowance since the last mark, which is a ping behind the chunks. Send another mark, or the
			// wait would never end.
			*b = o.link.appendMark(*b, p.Mark(now))
			o.unlockAndFlushSoon()
			continue
		}

		// Reaching the time limit only means that the next chunk is due, so only the end of ctx is an error.
		if err := o.unlockAndWait(ctx, limit); err != nil && ctx.Err() != nil {
			return 0, now, ctxError(ctx)
		}
	}
}

// handleMark handles the PONG for the mark at offset.
func (o *outbox) handleMark(offset uint64, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.pacer == nil {
		return
	}
	if o.pacer.Answer(offset, o.link.path(), now) {
		o.capacity.broadcast()
	}
}

// sendEnd ends a stream after its chunks. A non-nil cause marks the stream as aborted.
// An error means that the link failed first, so the peer discards the stream.
func (o *outbox) sendEnd(s *outStream, cause error) error {
	m := wire.Msg{Kind: wire.KindEnd, Sid: s.sid}
	if cause != nil {
		code, text := codeOf(cause)
		m.Code, m.Text = []byte(code), []byte(text)
	}
	for {
		if err := o.lock(); err != nil {
			return err
		}
		if b := o.fill; b.ends < outEndsMax {
			b.ends++
			b.lanes[laneBulk] = wire.Append(b.lanes[laneBulk], &m)
			s.whole.Store(cause == nil) // under o.mu: link.fail fails the outbox before it counts complete streams
			o.unlockAndFlushSoon()
			return nil
		}
		if err := o.unlockAndWait(context.Background(), nil); err != nil {
			return err
		}
	}
}
