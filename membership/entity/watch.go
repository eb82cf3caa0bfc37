package entity

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// pollTime is the longest time that a poll is parked. It bounds the staleness of a watch while
// another host writes the key.
const pollTime = 30 * time.Second

// stateHashLen is the length of the hash that precedes the result of a poll.
const stateHashLen = 8

// Watch yields the view's reply for the entity of key, and then each different one. It shows
// only committed states, and may skip some. A watch survives moves and crashes, and keeps its
// entity active. The view runs after each change to the state, and at least every 30 seconds.
//
// An error of the view's handler is yielded like a reply, and the watch continues. Any other
// error is the last value: ctx is done, the request is invalid, the key has Kind.MaxQueue
// watches, or it has been unreachable for a minute.
func (v View[Req, Rep]) Watch(ctx context.Context, node *membership.Cluster, key string, req Req) iter.Seq2[Rep, error] {
	return func(yield func(Rep, error) bool) {
		t := targetOf(node, v.Kind, v.Name, viewPrefix)
		inv, err := newInvocation(t, key, req)
		inv.Seen = []byte{0} // matches no hash
		for b := backoff(0); err == nil; {
			var r result
			poll, cancel := context.WithTimeout(ctx, invokeTimeout+pollTime)
			r, err = t.call(poll, key, inv, idempotent)
			if cancel(); errors.Is(err, transport.ErrOverload) && !errors.Is(err, errFull) {
				b.wait(ctx, time.Second, nil)
				err = nil
				continue
			} else if err != nil || len(r) <= stateHashLen {
				inv.Seen = inv.Seen[:min(len(inv.Seen), sha256.Size)] // the reply may depend on more than the state
				continue
			}
			hash := sha256.Sum256(r[stateHashLen:])
			b, inv.Seen, r = 0, append(hash[:], r[:stateHashLen]...), r[stateHashLen:]
			rep, failure := replyOf[Rep](r)
			if failure != nil {
				failure = t.failure(key, failure)
			}
			if !yield(rep, failure) {
				return
			}
		}
		yield(*new(Rep), err)
	}
}

// release returns the answer to a call whose state is committed, or genserver.Later if it has
// parked the call. It must be called in the order of the runs, or a poll could miss a change.
func (a *activation) release(r heldReply) ([]byte, error) {
	if r.changed {
		a.watchers.wake()
	}
	if r.seen == nil {
		return r.result.answer()
	}
	hash, state := sha256.Sum256(r.result), binary.BigEndian.AppendUint64(nil, r.state)
	if !bytes.HasPrefix(r.seen, hash[:]) && !bytes.Equal(r.seen[min(len(r.seen), sha256.Size):], state) {
		return append(state, r.result...), nil
	}
	return nil, a.watchers.park(r.ctx, r.from, a.host.maxQueue)
}

// watchers holds the polls of an activation whose result has not changed. It is safe for
// concurrent use.
type watchers struct {
	any atomic.Bool // parked is not empty

	mu     sync.Mutex
	parked []parkedPoll
	timer  *time.Timer // ends the parked polls
	closed bool
}

type parkedPoll struct {
	ctx  context.Context
	from genserver.From
}

// park returns genserver.Later if it has parked a poll, and otherwise the error for its caller.
func (w *watchers) park(ctx context.Context, from genserver.From, limit int) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if n := len(w.parked); n == cap(w.parked) || n >= limit {
		w.parked = slices.DeleteFunc(w.parked, func(p parkedPoll) bool { return p.ctx.Err() != nil })
	}
	switch {
	case w.closed:
		return errRetry
	case len(w.parked) >= limit:
		return errFull
	case w.timer == nil:
		w.timer = time.AfterFunc(pollTime, w.wake)
	}
	w.parked = append(w.parked, parkedPoll{ctx, from})
	w.any.Store(true)
	return genserver.Later
}

func (w *watchers) len() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.parked)
}

// wake makes the parked polls ask again.
func (w *watchers) wake() {
	if w.any.Load() {
		for _, p := range w.take(false) {
			p.from.Reply([]byte{})
		}
	}
}

// close sends the parked polls, and all later ones, back to their clients.
func (w *watchers) close() {
	for _, p := range w.take(true) {
		p.from.ReplyError(errRetry)
	}
}

func (w *watchers) take(closing bool) []parkedPoll {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer != nil {
		w.timer.Stop()
	}
	parked := w.parked
	w.parked, w.timer, w.closed = nil, nil, w.closed || closing
	w.any.Store(false)
	return parked
}
