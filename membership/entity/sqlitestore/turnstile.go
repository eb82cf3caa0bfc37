package sqlitestore

import (
	"context"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

const (
	// A store that has written without a break for one turn leaves the lock free for yieldTime, which
	// is long enough for the next attempt of a waiting process. Turns are short for contentionPeriod
	// after the store has found the lock taken.
	longTurn         = 200 * time.Millisecond
	shortTurn        = 20 * time.Millisecond
	yieldTime        = 2 * sqlbase.MaxPause
	contentionPeriod = 10 * time.Second
)

// A turnstile shares the database's write lock fairly. SQLite has no queue for that lock: a process
// can only try again, and seldom hits the microseconds between two transactions of a busy one.
//
// The turnstile admits the transactions of one store in order, and pauses them regularly for the
// benefit of other stores.
type turnstile struct {
	token chan struct{} // its holder owns the other fields

	turnStart time.Time
	released  time.Time
	contended time.Time
}

func newTurnstile() *turnstile { return &turnstile{token: make(chan struct{}, 1)} }

// enter waits until the caller may try to take the write lock. Unless it fails, the caller must call leave.
func (t *turnstile) enter(ctx context.Context) error {
	select {
	case t.token <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("waiting for the write lock: %w", ctx.Err())
	}
	turn := longTurn
	if time.Since(t.contended) < contentionPeriod {
		turn = shortTurn
	}
	free := max(0, time.Since(t.released))
	if free >= yieldTime || time.Since(t.turnStart) >= turn {
		time.Sleep(yieldTime - free)
		t.turnStart = time.Now()
	}
	return nil
}

// refused records that another connection holds the write lock.
func (t *turnstile) refused() {
	t.contended = time.Now()
	t.turnStart = t.contended
}

func (t *turnstile) leave() {
	t.released = time.Now()
	<-t.token
}
