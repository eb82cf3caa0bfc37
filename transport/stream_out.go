package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"sync/atomic"

	"github.com/clusterluck/clusterluck/transport/wire"
)

// An outStream is a stream that this node writes on a link.
type outStream struct {
	sid    uint64
	answer bool
	castTo string      // the server, if it is the body of a cast
	whole  atomic.Bool // all of it is on its way, its end too
	owed   int64       // bytes of its body that this node keeps
	mu     sync.Mutex
	credit int64
	seen   uint32 // of the requests and answers beside it
	polite int    // bytes for which it leaves room for those
	err    error  // the reader stopped, or the link is gone
	more   cond   // tells the writer to look again
}

// errUnread reports that the reader of a stream wants no more.
var errUnread = errors.New("stream closed by its reader")

// grant lets the writer send n more bytes.
func (o *outStream) grant(n uint64) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if n > 1<<30 || o.credit+int64(n) > 1<<30 {
		return protocolError("stream %d: credit of %d bytes exceeds the limit", o.sid, n)
	}
	o.credit += int64(n)
	o.more.broadcast()
	return nil
}

// stop ends the writing.
func (o *outStream) stop(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.err == nil {
		o.err = err
	}
	o.more.broadcast()
}

// spend waits for credit and takes at most n bytes of it, of left that are still
// to be sent.
func (o *outStream) spend(ctx context.Context, l *link, n, left int) (int, error) {
	for {
		o.mu.Lock()
		switch reserve := o.reserve(l, left); {
		case o.err != nil:
			o.mu.Unlock()
			return 0, o.err
		case o.credit > reserve:
			n = int(min(int64(n), o.credit))
			o.credit -= int64(n)
			o.polite = max(o.polite-n, 0)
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

// besideMax is how many bytes of a stream are on their way while there are other
// requests and answers on the link, which must come through behind them. A reader
// that has had so many grants more.
const besideMax = 48 << 10

// politeFor is for how many bytes a stream makes way after it saw others.
const politeFor = 1 << 20

// reserve returns how much of the credit o leaves unused for the sake of others.
// Once the credit is enough for all that is left, no more may be granted. o is
// locked.
func (o *outStream) reserve(l *link, left int) int64 {
	if seen := l.beside.Load(); seen != o.seen {
		o.seen, o.polite = seen, politeFor
	}
	if o.polite == 0 || o.credit >= int64(left) {
		return 0
	}
	return streamCredit - besideMax
}

// writeBody sends a body in chunks. It waits until the peer took them.
//
// The stream of a cast stays open until the peer stops it, which tells that the
// peer has it whole.
func (l *link) writeBody(ctx context.Context, o *outStream, body []byte) (err error) {
	defer func() {
		if err != nil || o.castTo == "" {
			l.outs.remove(o.sid)
		}
	}()
	l.pumps.Add(1)
	defer l.pumps.Add(-1)
	for len(body) > 0 {
		n, err := o.spend(ctx, l, min(len(body), wire.ChunkMax), len(body))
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

// pump sends what r yields, and closes r if it can be closed.
func (l *link) pump(ctx context.Context, o *outStream, r io.Reader) {
	defer l.outs.remove(o.sid)
	defer closeReader(r)
	l.pumps.Add(1)
	defer l.pumps.Add(-1)
	buf := make([]byte, wire.ChunkMax)
	for {
		n, err := o.spend(ctx, l, len(buf), math.MaxInt)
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
		}
	}
}

// unspend gives credit back that was not used.
func (o *outStream) unspend(n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.credit += int64(n)
}

// outStreams are the streams that this node writes on a link.
type outStreams struct {
	mu      sync.Mutex
	byID    map[uint64]*outStream
	last    uint64
	answers int   // of byID
	owed    int64 // bytes of bodies in byID that this node keeps for them
	err     error
	done    cond // tells that no cast is under way
	none    cond // tells that no stream is open
	fewer   cond // tells that there may be room for another
}

// How many streams a node has open on a link, for requests and for answers, and
// how many more that have ended may wait to be written: together what the peer
// bears. Answers have their own, or they might wait for requests that wait for them.
const (
	outRequestsMax = streamsMax * 3 / 8
	outAnswersMax  = streamsMax / 8
	outEndsMax     = streamsMax / 2
)

// open begins a stream of a request or an answer: the body of a cast to a server,
// or another if castTo is empty. Of its body this node owes so many bytes until the
// stream is removed. If too many are open it returns none, and a channel that is
// closed when it is worth trying again.
func (s *outStreams) open(answer bool, castTo string, owed int) (o *outStream, fewer <-chan struct{}, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return nil, nil, fmt.Errorf("%w: %w", errLink, s.err)
	}
	if answer && s.answers >= outAnswersMax || !answer && len(s.byID)-s.answers >= outRequestsMax {
		return nil, s.fewer.wait(), nil
	}
	s.last++
	o = &outStream{sid: s.last, credit: streamCredit, answer: answer, castTo: castTo, owed: int64(owed)}
	if s.byID == nil {
		s.byID = make(map[uint64]*outStream)
	}
	s.byID[o.sid] = o
	if answer {
		s.answers++
	}
	return o, nil, nil
}

// openAnswer opens the stream of an answer, and waits while there are too many.
func (s *outStreams) openAnswer(owed int) (*outStream, error) {
	for {
		o, fewer, err := s.open(true, "", owed)
		if o != nil || err != nil {
			return o, err
		}
		<-fewer
	}
}

func (s *outStreams) get(sid uint64) *outStream {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byID[sid]
}

func (s *outStreams) remove(sid uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if o := s.byID[sid]; o != nil {
		s.owed -= o.owed
		if o.answer {
			s.answers--
		}
	}
	delete(s.byID, sid)
	s.signalDone()
}

// owe counts n bytes that this node keeps until the peer takes them. It reports false,
// and counts nothing, if they would be more than most.
func (s *outStreams) owe(n, most int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.owed+int64(n) > int64(most) {
		return false
	}
	s.owed += int64(n)
	return true
}

// signalDone tells those who asked that no cast is under way, or no stream, and
// those who wait that one fewer is open. s is locked.
func (s *outStreams) signalDone() {
	s.fewer.broadcast()
	if len(s.byID) == 0 {
		s.none.broadcast()
	}
	if s.done.next == nil { // spare the search
		return
	}
	for _, o := range s.byID {
		if o.castTo != "" {
			return
		}
	}
	s.done.broadcast()
}

// arrived returns a channel that is closed once the peer has all long casts
// whole, or there is no link any more.
func (s *outStreams) arrived() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	done := s.done.wait()
	s.signalDone()
	return done
}

// ended returns a channel that is closed once no stream is open.
func (s *outStreams) ended() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	none := s.none.wait()
	s.signalDone()
	return none
}

// len returns how many streams are open.
func (s *outStreams) len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.byID)
}

// fail breaks all streams, and returns how many casts to each server were sent
// whole and are not known to have arrived. Of the others their senders learn it.
func (s *outStreams) fail(err error) map[string]int {
	s.mu.Lock()
	open := s.byID
	s.byID, s.err = nil, err
	s.signalDone()
	s.mu.Unlock()
	lost := make(map[string]int)
	for _, o := range open {
		o.stop(err)
		if o.castTo != "" && o.whole.Load() {
			lost[o.castTo]++
		}
	}
	return lost
}
