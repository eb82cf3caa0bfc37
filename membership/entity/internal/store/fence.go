package store

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

const (
	// checkInterval is the time for which one read of the store's ID covers a host's writes. It also
	// limits the wait of a write for that read.
	checkInterval = time.Second

	// SealDelay is the time after which no host acknowledges a write to a store that was sealed,
	// provided that the store replies within checkInterval.
	SealDelay = 2 * checkInterval
)

var errOtherID = fmt.Errorf("%w: the connection of the Store now leads to another database, which has a different ID", protocol.ErrConfig)

// A Fence keeps a host from using a store that is known to be the wrong one. It is safe for concurrent use.
type Fence struct {
	split, misplaced atomic.Pointer[error]
	doubts           chan struct{} // holds one
	generation       atomic.Uint64

	// These are set before the host starts, if at all.
	id         string        // the store's ID when the host started
	identity   Backend       // for the checks that accompany writes
	reconnects func() uint64 // grows when the store replaces its connections

	reconnectsSeen atomic.Uint64

	mu    sync.Mutex
	begun time.Time     // of the latest check that a write has begun
	done  chan struct{} // closed when that check ends
}

func newFence() *Fence { return &Fence{doubts: make(chan struct{}, 1)} }

// WatchID makes writes check the store's ID through identity. The ID must not be sealed, and must
// equal id unless that is empty.
func (f *Fence) WatchID(identity Backend, id string) { f.identity, f.id = identity, id }

// WatchReconnects makes a successful write call [Fence.Doubt] if the result of count has changed, because a
// new connection may lead to another database.
func (f *Fence) WatchReconnects(count func() uint64) {
	f.reconnects = count
	f.reconnectsSeen.Store(count())
}

// Err returns the reason that the host must not use its store, or nil.
func (f *Fence) Err() error {
	if err := f.Misplaced(); err != nil {
		return err
	}
	return load(&f.split)
}

// Misplaced returns an error if the store was sealed, or had another ID, at the last check.
func (f *Fence) Misplaced() error { return load(&f.misplaced) }

func load(p *atomic.Pointer[error]) error {
	if err := p.Load(); err != nil {
		return *err
	}
	return nil
}

// SetSplit fences the host because other hosts use another store, or undoes that if err is nil.
func (f *Fence) SetSplit(err error) { f.set(&f.split, err) }

// set records a reason to fence the host, or clears it if err is nil.
//
// It stores the reason before it increments the generation. In the other order, an entity could see the new
// generation, pass the fence, and load its state from the wrong database. That state would still count as
// current after the fence is lifted.
func (f *Fence) set(reason *atomic.Pointer[error], err error) {
	reason.Store(&err)
	if err != nil {
		f.generation.Add(1)
	}
}

// Generation returns a number that grows whenever the host is fenced. A record that was read in an
// earlier generation may be that of another database, even if the store has the same version.
func (f *Fence) Generation() uint64 { return f.generation.Load() }

// Doubt asks for a check that the store is the right one.
func (f *Fence) Doubt() {
	select {
	case f.doubts <- struct{}{}:
	default:
	}
}

// Doubts receives a value after a call of [Fence.Doubt].
func (f *Fence) Doubts() <-chan struct{} { return f.doubts }

// Check reads the store's ID, and updates [Fence.Misplaced]. If the read fails, it changes nothing
// and reports false.
func (f *Fence) Check(ctx context.Context, identity Backend) bool {
	id, err := ReadID(ctx, identity)
	if err != nil {
		return false
	}
	fault := id.Usable()
	if fault == nil && f.id != "" && id.Name != "" && id.Name != f.id {
		fault = errOtherID
	}
	if fault != nil && f.Misplaced() == nil {
		defer f.Doubt() // so that the host reports it
	}
	f.set(&f.misplaced, fault)
	return true
}

// beginWrite starts a check of the store's ID, unless one began within checkInterval. It returns a channel
// that is closed when that check ends. The check runs concurrently with the write, so it adds no round
// trip, and an idle host makes none.
//
// It returns nil if the host makes no checks, or if an older check is still in flight. With a slow store,
// every write would otherwise wait, and the checks would pile up.
func (f *Fence) beginWrite() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.identity == nil || time.Since(f.begun) < checkInterval {
		return f.done
	}
	if f.done != nil && !closed(f.done) {
		return nil
	}
	done := make(chan struct{})
	f.begun, f.done = time.Now(), done
	go func() {
		defer close(done)
		f.Check(context.Background(), f.identity)
	}()
	return done
}

// endWrite follows a successful write. It waits briefly for the result of beginWrite, and returns [Fence.Err].
//
// Suppose that entity.CopyStore has sealed the store while this host was idle. The seal is only a record,
// so the host's next write succeeds, but the copy lacks it. The check that accompanies the write finds the
// seal, and the caller gets an error instead of an acknowledgment.
func (f *Fence) endWrite(checked <-chan struct{}) error {
	if f.reconnects != nil {
		if n := f.reconnects(); f.reconnectsSeen.Swap(n) != n {
			f.Doubt()
		}
	}
	if checked != nil && !closed(checked) {
		select {
		case <-checked:
		case <-time.After(checkInterval):
		}
	}
	return f.Err()
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
