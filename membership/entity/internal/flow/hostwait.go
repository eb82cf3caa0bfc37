package flow

import (
	"context"
	"sync"
	"time"
)

// hostWaitGap is the time without a miss after which a [HostWait] has ended. It spans the pauses of a
// handler that repeats its call.
const hostWaitGap = 5 * time.Second

// A HostWait records that the calls of one handler's run find no host for their kind. It is safe for
// concurrent use.
type HostWait struct {
	// OnMiss, if not nil, is called after each miss.
	OnMiss func(Miss)

	mu          sync.Mutex
	kind        string    // of the last miss
	first, last time.Time // the misses of the present wait
	failed      bool      // a call has failed during it
}

type hostWaitKey struct{}

// WithHostWait returns a context whose calls report to w.
func WithHostWait(ctx context.Context, w *HostWait) context.Context {
	return context.WithValue(ctx, hostWaitKey{}, w)
}

// MissHost reports to the HostWait of ctx, if it has one, that a call must wait because kind has
// no host.
func MissHost(ctx context.Context, kind string) {
	w, ok := ctx.Value(hostWaitKey{}).(*HostWait)
	if !ok {
		return
	}
	now := time.Now()
	w.miss(now, kind)
	if w.OnMiss != nil {
		w.OnMiss(w.Current(now))
	}
}

// TimeOut is like [MissHost] for a call that has run out of time. A recent wait for its kind is
// taken as the cause, even if a host has appeared at the last moment.
func TimeOut(ctx context.Context, kind string) {
	if w, ok := ctx.Value(hostWaitKey{}).(*HostWait); ok {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.failed = w.failed || w.kind == kind
	}
}

// FindHost is like [MissHost] for a call that has reached a host. The time spent waiting for that kind no
// longer counts. A call that has already failed still does, because the handler may yet return its error.
func FindHost(ctx context.Context, kind string) {
	w, ok := ctx.Value(hostWaitKey{}).(*HostWait)
	if !ok {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.kind == kind {
		w.first = w.last
	}
}

func (w *HostWait) miss(now time.Time, kind string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.Sub(w.last) > hostWaitGap {
		w.first = now
		w.failed = false
	}
	w.kind = kind
	w.last = now
}

// A Miss describes a wait for a host. The zero value is no wait.
type Miss struct {
	Kind   string
	Lasted time.Duration
	Failed bool // a call has given up
}

// Current returns the wait that is in progress, or has just ended. A nil HostWait has none.
func (w *HostWait) Current(now time.Time) Miss {
	if w == nil {
		return Miss{}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.Sub(w.last) > hostWaitGap {
		return Miss{}
	}
	return Miss{Kind: w.kind, Lasted: w.last.Sub(w.first), Failed: w.failed}
}
