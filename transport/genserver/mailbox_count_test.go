package genserver

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

// The consumer claims items without the lock. A quota takes a count that falls for a restart, and forgets the pace.
func TestOwnItemsNeverChangeTheCountOfTakenMessages(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	var b mailbox
	var c consumer
	b.attach(&c)
	b.put(laneOwn, item{kind: toRun})
	if !b.startRun() {
		t.Fatal("no run has started")
	}

	// The count uses no item, so the cursor may pass the end of the run.
	var done atomic.Bool
	var claims sync.WaitGroup
	defer claims.Wait()
	defer done.Store(true)
	claims.Go(func() {
		for !done.Load() {
			c.cursor.Add(1)
		}
	})

	for c.taken() < 1_000_000 {
		if n := b.takenMessages(); n != 0 {
			t.Fatalf("got %d taken messages, want 0", int64(n))
		}
	}
}
