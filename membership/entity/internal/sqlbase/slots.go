package sqlbase

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// A semaphore holds a value for each of its users.
type semaphore chan struct{}

// slots limits the statements outside batches of writes. Each of the first three limits is part of the one
// before it, so statements that wait for a lock on the queue leave room for scans, and for reads of keys.
type slots struct {
	all     semaphore
	general semaphore // all but the reads of keys
	changes semaphore
	blocked semaphore // the statements that expect to wait for a lock
}

func newSlots(n int) slots {
	reserve := max(1, n/6)
	return slots{
		all:     make(semaphore, n),
		general: make(semaphore, max(1, n-reserve)),
		changes: make(semaphore, max(1, n-reserve-1)),
		blocked: make(semaphore, 1),
	}
}

// A permit is the right to run a statement. It belongs to one goroutine.
type permit struct {
	held      []semaphore
	lingering <-chan struct{} // unless nil, closed when an abandoned statement has ended
}

// acquire waits for each of the semaphores in turn.
func (db *DB) acquire(ctx context.Context, semaphores ...semaphore) (*permit, error) {
	p := new(permit)
	for i, s := range semaphores {
		select {
		case s <- struct{}{}:
			p.held = semaphores[:i+1]
		case <-ctx.Done():
			p.release()
			return nil, db.WithLastFailure(fmt.Errorf("waiting for one of the store's connections: %w", ctx.Err()))
		}
	}
	return p, nil
}

// release frees the slots once the server has ended the statement. It does not wait for that.
func (p *permit) release() {
	if p.lingering == nil {
		p.free()
		return
	}
	go func() {
		<-p.lingering
		p.free()
	}()
}

func (p *permit) free() {
	for _, s := range p.held {
		<-s
	}
}

type groupKey struct{}

// InGroup returns a context for statements that need the same locks as all others with that name. Once one
// has waited in vain, they share a single connection until one succeeds. Use it if the application decides
// how many run at the same time.
func InGroup(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, groupKey{}, name)
}

// recordLocks notes whether a statement has met a lock.
func (db *DB) recordLocks(ctx context.Context, err error) {
	lock := AsLock(err)
	if lock != nil {
		db.ReportLock(lock)
	}
	switch group, grouped := ctx.Value(groupKey{}).(string); {
	case grouped && lock != nil:
		db.groups.add(group, lock)
	case grouped && err == nil:
		db.groups.remove(group)
	}
}

// ReportLock makes the errors of the next seconds' timeouts name a lock.
func (db *DB) ReportLock(lock *LockError) { db.locks.add(lock.scope(), lock) }

// expectsLock reports whether a statement is likely to wait, given the lock that it has met, if any.
func (db *DB) expectsLock(ctx context.Context, met *LockError) bool {
	if group, grouped := ctx.Value(groupKey{}).(string); grouped {
		return db.groups.named(group) != nil
	}
	return met != nil
}

// admit is like acquire, and makes the statements that expect a lock take turns.
func (db *DB) admit(ctx context.Context, met *LockError, semaphores []semaphore) (*permit, error) {
	for {
		expected := db.expectsLock(ctx, met)
		needed := semaphores
		if expected {
			needed = append([]semaphore{db.slots.blocked}, semaphores...)
		}
		p, err := db.acquire(ctx, needed...)
		if err != nil || db.expectsLock(ctx, met) == expected {
			return p, err
		}
		p.release() // the lock has come or gone during the wait
	}
}

// withSlot calls f with a permit, until its error is neither transient nor that of a lock.
func (db *DB) withSlot[T any](ctx context.Context, semaphores []semaphore, f func(*permit) (T, error)) (result T, err error) {
	var met *LockError
	err = Repeat(ctx, db.repeatable, func() error {
		p, err := db.admit(ctx, met, semaphores)
		if err != nil {
			return err
		}
		defer p.release()
		result, err = f(p)
		met = AsLock(err)
		return err
	})
	if errors.Is(err, context.DeadlineExceeded) {
		err = withLock(err, db.locks.latest())
	}
	return result, err
}

func (db *DB) repeatable(err error) bool { return AsLock(err) != nil || db.classes.Transient(err) }

// lingerLimit is the time in which the server ends a statement that waits for a lock.
const lingerLimit = LockWait * 3 / 2

// linger returns the result of f, or an error as soon as ctx ends. In the second case f is not canceled until it has
// run for lingerLimit, and keeps its connection and the slots of p meanwhile.
//
// Canceling f at once would close the connection, but the server's session would go on waiting for its lock. Callers
// with short deadlines could then open any number of sessions.
func (p *permit) linger[T any](ctx context.Context, f func(context.Context) (T, error)) (T, error) {
	began := time.Now()
	detached, cancel := context.WithCancel(context.WithoutCancel(ctx))
	if ctx.Err() != nil {
		cancel() // f only releases its connection
	}

	var result T
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer cancel()
		result, err = f(detached)
	}()

	select {
	case <-done:
		// If ctx has ended, the error might be just the result of the cancellation above. Report any error then as a
		// missing reply, as the other case does.
		if err == nil || ctx.Err() == nil {
			return result, err
		}
	case <-ctx.Done():
		time.AfterFunc(lingerLimit-time.Since(began), cancel)
		p.lingering = detached.Done() // makes p.release keep the slots until f returns or is canceled
	}
	var zero T
	return zero, noReply(ctx)
}
