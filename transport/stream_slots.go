package transport

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/transport/wire"
)

// outStreams are the streams that this node writes on a link.
type outStreams struct {
	mu      sync.Mutex
	byID    map[uint64]*outStream
	last    uint64
	used    [slotKinds]int16     // number of streams in byID
	owed    int64                // bytes that this node retains for long replies
	replies map[uint64]longReply // by correlation ID
	err     error
	done    cond // signaled when no long cast or reply is in flight
	none    cond // signaled when no stream is open

	// freed wakes one waiter of a class for each slot that the class can use. A channel is
	// added when its class reaches the limit, and is closed when the link fails.
	freed map[streamClass]chan struct{}
}

// A longReply is a reply that is being sent in the background.
type longReply struct {
	cancel   context.CancelFunc // abandons it
	streamed bool               // it is sent once its stream is open
}

// A slotKind selects the limit for a new stream. Replies have their own limits, because they could
// deadlock with the requests that wait for them. So do bodies, because an application may keep its
// streams open indefinitely.
type slotKind uint8

const (
	slotRequestBody slotKind = iota
	slotRequestStream
	slotReplyBody
	slotReplyStream
	slotKinds
)

// slotLimits holds the limit of each kind on a link. With outEndsMax, they add up to the peer's limit.
var slotLimits = [slotKinds]struct {
	most int16
	name string
}{
	slotRequestBody:   {streamsMax / 4, "large requests"},
	slotRequestStream: {streamsMax * 3 / 8, "request streams"},
	slotReplyBody:     {streamsMax / 8, "large replies"},
	slotReplyStream:   {streamsMax / 8, "reply streams"},
}

// outEndsMax limits the unwritten END frames of a link, whose streams the peer still counts as open.
const outEndsMax = streamsMax / 8

func slotKindOf(mode wire.Mode) slotKind {
	switch mode {
	case wire.ModeCallStream:
		return slotRequestStream
	case wire.ModeReply:
		return slotReplyBody
	case wire.ModeReplyStream:
		return slotReplyStream
	}
	return slotRequestBody
}

// A streamClass selects the queue of waiters for a slot. Normal and urgent requests wait separately,
// because a normal request that is woken may block again on its lane.
type streamClass struct {
	kind   slotKind
	urgent bool
}

// open opens a stream for a request or a reply. castTo is the server if the stream is the body of a cast.
//
// If the limit for the stream's kind is reached, open returns a nil stream and a channel to wait on. Each stream that
// ends wakes only one waiter of a class. A waiter that was woken must therefore call open again, or else call passTurn
// to wake the next waiter.
func (s *outStreams) open(class streamClass, castTo string) (o *outStream, freed <-chan struct{}, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return nil, nil, fmt.Errorf("%w: %w", errLink, s.err)
	}

	if most := slotLimits[class.kind].most; s.used[class.kind] >= most {
		if s.freed == nil {
			s.freed = make(map[streamClass]chan struct{})
		}
		if s.freed[class] == nil {
			s.freed[class] = make(chan struct{}, most)
		}
		return nil, s.freed[class], nil
	}

	s.last++
	o = &outStream{sid: s.last, credit: streamCredit, kind: class.kind, castTo: castTo}
	if s.byID == nil {
		s.byID = make(map[uint64]*outStream)
	}
	s.byID[o.sid] = o
	s.used[o.kind]++
	return o, nil, nil
}

// slotWaitLogged is the wait for a slot that is logged. A shorter one is routine during a burst.
const slotWaitLogged = time.Second

// awaitSlot waits on a channel from [outStreams.open]. It logs a wait that is long or fails.
func (l *link) awaitSlot(ctx context.Context, kind slotKind, freed <-chan struct{}) error {
	warn := func() {
		reason := fmt.Sprintf("%d %s are open", slotLimits[kind].most, slotLimits[kind].name)
		l.k.logs.report(nil, Event{Kind: streamsFull, Time: time.Now(), Node: l.about.ID, Reason: reason})
	}
	timer := time.AfterFunc(slotWaitLogged, warn)
	defer timer.Stop()

	select {
	case <-freed:
		return nil
	case <-ctx.Done():
		if timer.Stop() {
			warn()
		}
		return ctxError(ctx)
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
		s.used[o.kind]--
		s.wakeOne(streamClass{o.kind, true})
		s.wakeOne(streamClass{o.kind, false})
	}
	delete(s.byID, sid)
	s.signalDone()
}

// beginReply counts n bytes as retained for the reply to a call, until endReply. It returns a context
// that ends if the caller cancels, or false if the total would exceed most.
func (s *outStreams) beginReply(corr uint64, streamed bool, n, most int) (context.Context, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.owed+int64(n) > int64(most) {
		return nil, false
	}
	s.owed += int64(n)

	if s.replies == nil {
		s.replies = make(map[uint64]longReply)
	}
	ctx, cancel := context.WithCancel(context.Background())
	s.replies[corr] = longReply{cancel, streamed}
	return ctx, true
}

// endReply undoes beginReply.
func (s *outStreams) endReply(corr uint64, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.owed -= int64(n)
	delete(s.replies, corr)
	if len(s.replies) == 0 {
		s.replies = nil
	}
	s.signalDone()
}

// cancelReply abandons the long reply to a call, if it is waiting or being sent.
func (s *outStreams) cancelReply(corr uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if reply, ok := s.replies[corr]; ok {
		reply.cancel()
	}
}

// unsentReplies returns the number of long replies that have yet to be sent.
func (s *outStreams) unsentReplies() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.replies)
}

// isSendingReply reports whether a long reply will be sent without further action of a program. One
// that waits for the slot of a stream will not, because a stream may stay open indefinitely. s is locked.
func (s *outStreams) isSendingReply() bool {
	if s.err != nil {
		return false
	}
	hasSlot := s.used[slotReplyStream] < slotLimits[slotReplyStream].most
	for _, reply := range s.replies {
		if !reply.streamed || hasSlot {
			return true
		}
	}
	return false
}

// signalDone signals none and done if their conditions hold. s is locked.
func (s *outStreams) signalDone() {
	if len(s.byID) == 0 {
		s.none.broadcast()
	}
	if s.done.next == nil { // no waiter, so skip the search
		return
	}
	if s.isSendingReply() {
		return
	}
	for _, o := range s.byID {
		if o.castTo != "" {
			return
		}
	}
	s.done.broadcast()
}

// arrived returns a channel that is closed once the peer has confirmed all long casts and
// the long replies have been sent, or the link has failed.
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
		close(freed)
	}
	s.freed = nil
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
