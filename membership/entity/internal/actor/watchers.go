package actor

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// watchers holds the polls of an activation whose result has not changed. It is safe for concurrent
// use.
type watchers struct {
	any  atomic.Bool   // polls is not empty
	keys *atomic.Int64 // counts the host's watchers for which any is set; nil for a pinned key

	mu     sync.Mutex
	polls  []poll
	timer  *time.Timer // ends the polls
	closed bool
}

type poll struct {
	ctx  context.Context
	from genserver.From
}

// add returns genserver.Later if it has added a poll, and otherwise the error for its caller. The limits
// are on the polls of this key, and on the watched keys of the host.
func (w *watchers) add(ctx context.Context, from genserver.From, limit, keyLimit int) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	// Remove canceled polls only when the slice is full, so that add takes amortized O(1).
	if n := len(w.polls); n == cap(w.polls) || n >= limit {
		w.polls = slices.DeleteFunc(w.polls, func(p poll) bool { return p.ctx.Err() != nil })
	}
	switch {
	case w.closed:
		return protocol.ErrRetry
	case len(w.polls) >= limit, !w.any.Load() && w.keys != nil && w.keys.Load() >= int64(keyLimit):
		return protocol.ErrFull
	case w.timer == nil:
		w.timer = time.AfterFunc(protocol.PollTime, w.wake)
	}
	w.polls = append(w.polls, poll{ctx, from})
	w.setAnyLocked(true)
	return genserver.Later
}

func (w *watchers) len() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.polls)
}

// wake makes the polls ask again.
func (w *watchers) wake() {
	if !w.any.Load() {
		return
	}
	for _, p := range w.take(false) {
		p.from.Reply([]byte{})
	}
}

// close sends the polls, and all later ones, back to their clients.
func (w *watchers) close() {
	for _, p := range w.take(true) {
		p.from.ReplyError(protocol.ErrRetry)
	}
}

func (w *watchers) take(closing bool) []poll {
	w.mu.Lock()
	defer w.mu.Unlock()
	if closing {
		w.closed = true
	}
	if w.timer != nil {
		w.timer.Stop()
		w.timer = nil
	}
	polls := w.polls
	w.polls = nil
	w.setAnyLocked(false)
	return polls
}

func (w *watchers) setAnyLocked(watched bool) {
	if w.any.Swap(watched) == watched || w.keys == nil {
		return
	}
	if watched {
		w.keys.Add(1)
	} else {
		w.keys.Add(-1)
	}
}
