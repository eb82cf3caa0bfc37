package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/transport/wire"
)

// An outStream is a stream that this node writes on a link.
type outStream struct {
	sid    uint64
	answer bool
	castTo string      // the server, if it is the body of a cast
	whole  atomic.Bool // all chunks and the END are in the outbox
	owed   int64       // bytes of the body that this node retains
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
		case got == len(buf) && got < pieceMax: // a short or slow stream keeps the small buffer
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

// outStreams are the streams that this node writes on a link.
type outStreams struct {
	mu      sync.Mutex
	byID    map[uint64]*outStream
	last    uint64
	answers int   // number of reply streams in byID
	owed    int64 // bytes that this node retains for long replies
	err     error
	done    cond // signaled when no long cast is in flight
	none    cond // signaled when no stream is open

	// freed wakes one waiter of a class for each slot that the class can use. A channel is
	// nil until its class reaches the limit, and is closed when the link fails.
	freed [streamClasses]chan struct{}
}

// A streamClass selects the limit and the queue of waiters for a new stream. Normal and
// urgent requests share a limit. They wait separately, because a normal request that is
// woken may block again on its lane.
type streamClass int

const (
	streamNormal streamClass = iota
	streamUrgent
	streamReply
	streamClasses
)

// Limits on the request streams, the reply streams and the unwritten END frames of a
// link. They add up to the peer's limit. Replies have a separate limit, because
// otherwise they could deadlock with the requests that wait for them.
const (
	outRequestsMax = streamsMax * 3 / 8
	outAnswersMax  = streamsMax / 8
	outEndsMax     = streamsMax / 2
)

// open opens a stream for a request or a reply. castTo is the server if the stream is
// the body of a cast. The owed bytes, counted by owe, are released when the stream is
// removed. At the stream limit, open returns a nil stream and a channel to wait on. A
// caller that has received from it must call open again, or else passTurn.
func (s *outStreams) open(class streamClass, castTo string, owed int) (o *outStream, freed <-chan struct{}, err error) {
	answer := class == streamReply
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return nil, nil, fmt.Errorf("%w: %w", errLink, s.err)
	}
	if answer && s.answers >= outAnswersMax || !answer && len(s.byID)-s.answers >= outRequestsMax {
		if s.freed[class] == nil {
			s.freed[class] = make(chan struct{}, max(outRequestsMax, outAnswersMax))
		}
		return nil, s.freed[class], nil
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

// openAnswer opens a reply stream, and blocks while the limit is reached.
func (s *outStreams) openAnswer(owed int) (*outStream, error) {
	for {
		o, freed, err := s.open(streamReply, "", owed)
		if o != nil || err != nil {
			return o, err
		}
		<-freed
	}
}

// passTurn wakes the next waiter in place of one that was woken and opens no stream.
func (s *outStreams) passTurn(class streamClass) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wakeOne(class)
}

// wakeOne wakes one waiter of a class, now or when it starts to wait. s is locked.
func (s *outStreams) wakeOne(class streamClass) {
	select {
	case s.freed[class] <- struct{}{}:
	default: // the class has never waited, or a wakeup is pending for every slot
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
			s.wakeOne(streamReply)
		} else {
			s.wakeOne(streamUrgent)
			s.wakeOne(streamNormal)
		}
	}
	delete(s.byID, sid)
	s.signalDone()
}

// owe counts n bytes as retained until they are sent. It reports false and counts
// nothing if the total would exceed most.
func (s *outStreams) owe(n, most int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.owed+int64(n) > int64(most) {
		return false
	}
	s.owed += int64(n)
	return true
}

// signalDone signals none and done if their conditions hold. s is locked.
func (s *outStreams) signalDone() {
	if len(s.byID) == 0 {
		s.none.broadcast()
	}
	if s.done.next == nil { // no waiter, so skip the search
		return
	}
	for _, o := range s.byID {
		if o.castTo != "" {
			return
		}
	}
	s.done.broadcast()
}

// arrived returns a channel that is closed once the peer has confirmed all long casts,
// or the link has failed.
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

// fail aborts all streams. It returns the number of casts to each server that were sent
// completely but not confirmed. The senders of incomplete casts get an error instead.
func (s *outStreams) fail(err error) map[string]int {
	s.mu.Lock()
	open := s.byID
	s.byID, s.err = nil, err
	for _, freed := range s.freed {
		if freed != nil {
			close(freed)
		}
	}
	clear(s.freed[:])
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
