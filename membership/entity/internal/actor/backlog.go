package actor

import (
	"context"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// This file lets calls overtake the messages of a key. Senders keep hundreds of quick messages in the
// mailbox, so that they share commits. Once one is slow, the others leave the mailbox for a backlog, which
// gets one turn in each pass through the mailbox. A call thus waits for the running handler and at most
// one more slow message, and a message for the calls that arrived before its turn.

const (
	// turnEvent is the timer message that gives the backlog its turn. Interceptors do not see timers.
	turnEvent = "$turn"

	// turnLength is the time after which a turn starts no further delivery. A handler that takes as long
	// is slow.
	turnLength = time.Millisecond
)

// A backlog holds the deliveries that wait outside the mailbox.
type backlog struct {
	queue []postponed // guarded by Activation.mu
	turn  bool        // a turn is scheduled or running; belongs to the entity's goroutine
}

// A postponed holds the arguments of [Activation.Invoke].
type postponed struct {
	ctx  context.Context
	from genserver.From
	inv  protocol.Invocation
	h    *Handler
	fn   Func
}

// shouldPostpone reports whether the delivery at the head of the mailbox must join the backlog.
func (a *Activation) shouldPostpone() bool {
	if a.backlog != nil && a.backlog.turn {
		return true
	}
	return a.slow && a.server.Stats().Waiting > 0
}

// postpone adds a delivery to the backlog, and returns genserver.Later, which defers the reply. If the entity is stopping
// or the backlog is full, it returns the error for the sender instead.
func (a *Activation) postpone(p postponed) error {
	// The first postponed delivery registers the handler of turns. Only this goroutine writes a.backlog, so it may read
	// the field without the lock.
	if a.backlog == nil {
		genserver.Handle(a.server, turnEvent, a.handleTurn)
	}
	p.inv.Request = slices.Clone(p.inv.Request) // the original may keep a whole read buffer alive during the wait

	a.mu.Lock()
	defer a.mu.Unlock()
	if a.backlog == nil {
		a.backlog = new(backlog)
	}
	b := a.backlog
	switch {
	case a.stopping.Load():
		return protocol.ErrRetry
	case len(b.queue) >= a.pool.config.MaxQueue:
		return a.pool.countRefusal(protocol.ErrShed)
	}

	b.queue = append(b.queue, p)

	// Schedule a turn. It is a message to the entity's own server, so it runs after the calls that are waiting.
	if !b.turn {
		b.turn = true
		a.server.SendAfter(0, turnEvent, struct{}{})
	}
	return genserver.Later
}

// handleTurn runs deliveries from the backlog, and then queues its next turn behind the waiting calls.
func (a *Activation) handleTurn(ctx context.Context, from genserver.From, _ struct{}) (struct{}, error) {
	if from.IsCall() || from.Node() != a.pool.config.Kernel.ID() { // only the server's own timer may send the event
		return struct{}{}, transport.ErrDenied
	}
	for began := time.Now(); time.Since(began) < turnLength; {
		p, ok := a.nextPostponed()
		if !ok {
			a.backlog.turn = false
			return struct{}{}, nil
		}
		if p.ctx.Err() == nil { // otherwise its call has ended
			a.resume(ctx, &p)
		}
	}
	a.server.SendAfter(0, turnEvent, struct{}{})
	return struct{}{}, nil
}

func (a *Activation) nextPostponed() (p postponed, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	b := a.backlog
	if len(b.queue) == 0 {
		b.queue = nil
		return p, false
	}
	p, b.queue[0] = b.queue[0], postponed{}
	b.queue = b.queue[1:]
	return p, true
}

// resume runs a postponed delivery during a turn with the given context, and answers it.
func (a *Activation) resume(turn context.Context, p *postponed) {
	ctx := resumedContext{Context: p.ctx, values: genserver.OnBehalfOf(turn, context.WithoutCancel(p.ctx))}
	switch reply, err := a.invoke(ctx, p.from, &p.inv, p.h, p.fn); err {
	case nil:
		p.from.Reply(reply)
	case genserver.Later:
	default:
		p.from.ReplyError(err)
	}
}

// A resumedContext is the context of a postponed delivery. Its values also mark the server as busy, so
// that the handler's call to its own entity fails as a cycle, instead of blocking.
type resumedContext struct {
	context.Context
	values context.Context
}

func (c resumedContext) Value(key any) any { return c.values.Value(key) }

// returnBacklog turns back the postponed deliveries of a server that is about to be killed or to crash.
// That would fail them as if their handlers had begun.
func (a *Activation) returnBacklog() {
	var queue []postponed
	a.mu.Lock()
	if a.backlog != nil {
		queue, a.backlog.queue = a.backlog.queue, nil
	}
	a.mu.Unlock()
	for _, p := range queue {
		p.from.ReplyError(protocol.ErrRetry)
	}
}
