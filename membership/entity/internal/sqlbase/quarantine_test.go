package sqlbase

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// A lockedDB commits a batch after its latency, unless one of its writes needs a lock that lasts until a given time.
type lockedDB struct {
	suffix  string
	needs   func(*entity.Commit) bool
	until   time.Time
	latency time.Duration

	batches, timeouts atomic.Int64
}

func (d *lockedDB) open(context.Context, bool) (SendFunc, error) { return d.send, nil }

func (d *lockedDB) send(batch []*Write) {
	d.batches.Add(1)
	<-time.After(max(d.latency, 2*time.Millisecond))
	if slices.ContainsFunc(batch, func(w *Write) bool { return d.needs(&w.Commit) }) {
		<-time.After(min(LockWait, time.Until(d.until)))
		if time.Now().Before(d.until) {
			d.timeouts.Add(1)
			Block(batch, &LockError{Table: "t" + d.suffix, Suffix: d.suffix})
			return
		}
	}
	for _, w := range batch {
		w.Version = w.Old + 1
	}
}

// randomCommit returns one of nine classes of commits.
func randomCommit(r *rand.Rand, n int) entity.Commit {
	shapes := []entity.Commit{{Old: 1, SetDocument: true}, {Old: 1, SetAlarm: true}, {}}
	c := shapes[r.IntN(len(shapes))]
	c.Kind, c.Key = strconv.Itoa(r.IntN(3)), strconv.Itoa(n)
	return c
}

func TestLockDelaysOnlyTheWritesThatNeedIt(t *testing.T) {
	const held, patience = 20 * time.Second, 5 * time.Second
	for name, db := range map[string]*lockedDB{
		"documents":                {suffix: DocumentsSuffix, needs: func(c *entity.Commit) bool { return c.SetDocument }},
		"one kind's alarms":        {suffix: QueueSuffix, needs: func(c *entity.Commit) bool { return c.SetAlarm && c.Kind == "1" }},
		"every gap of states":      {needs: func(c *entity.Commit) bool { return c.Old == 0 }},
		"a gap on a slow server":   {latency: 100 * time.Millisecond, needs: func(c *entity.Commit) bool { return c.Old == 0 }},
		"a table on a slow server": {latency: 100 * time.Millisecond, needs: func(*entity.Commit) bool { return true }},
		"a narrow gap":             {needs: func(c *entity.Commit) bool { return strings.HasSuffix(c.Key, "50") }},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				db.until = time.Now().Add(held)
				b, r := NewBatcher(4, db.open), rand.New(rand.NewPCG(1, 2))
				var failed, late atomic.Int64
				var all sync.WaitGroup
				for n := 0; time.Until(db.until) > 0; n++ {
					c := randomCommit(r, n)
					all.Go(func() {
						ctx, cancel := context.WithTimeout(t.Context(), patience)
						defer cancel()
						switch _, err := b.Commit(ctx, c); {
						case err != nil && !db.needs(&c):
							failed.Add(1)
						case err != nil && time.Since(db.until) > lingerLimit+9*db.latency: // each class must pass first
							late.Add(1)
						}
					})
					time.Sleep(25 * time.Millisecond)
				}
				all.Wait()
				if failed.Load() > 0 || late.Load() > 0 {
					t.Errorf("%d writes failed that need no lock, and %d after its release", failed.Load(), late.Load())
				}
				if got, most := db.timeouts.Load(), int64(held/LockWait)+4; got > most {
					t.Errorf("got %d lock timeouts, want at most %d: one writer's, and the first of each other", got, most)
				}
			})
		})
	}
}

func TestBlockedWriteFailsWithoutEffect(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		db := &lockedDB{needs: func(*entity.Commit) bool { return true }, until: time.Now().Add(time.Hour)}
		_, err := NewBatcher(4, db.open).Swap(t.Context(), "kind", "key", 1, nil)
		if !errors.Is(err, entity.ErrStore) || !strings.Contains(err.Error(), "a lock on the table t") {
			t.Errorf("got error %v, want ErrStore with the table", err)
		}
	})
}

// The quarantine sends few of its writes, and the others can outlast the sighting of the lock.
func TestUnsentWriteNamesTheLockThatHeldIt(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		db := &lockedDB{needs: func(*entity.Commit) bool { return true }, until: time.Now().Add(time.Hour)}
		for i, err := range swapAll(NewBatcher(4, db.open), numbers(100), 1, LockWait/2) {
			if !strings.Contains(err.Error(), "a lock on the table t") {
				t.Errorf("write %d: got error %v, want the table", i, err)
			}
		}
		time.Sleep(time.Minute)
	})
}

func TestSilentQuarantineHoldsNoWrites(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		db := &lockedDB{needs: func(*entity.Commit) bool { return true }, until: time.Now().Add(lingerLimit)}
		b := NewBatcher(4, func(context.Context, bool) (SendFunc, error) {
			if db.batches.CompareAndSwap(1, 2) {
				return func([]*Write) { time.Sleep(time.Minute) }, nil
			}
			return db.send, nil
		})
		if errs := swapAll(b, numbers(2), 1, 2*LockWait); errs[1] != nil {
			t.Errorf("the write behind a silent connection failed: %v", errs[1])
		}
		time.Sleep(time.Minute)
	})
}

// The server keeps each session for a whole lock timeout, however soon its caller leaves.
func TestAbandonedStatementsKeepTheirSlots(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		db := NewDB(DBConfig{Transient: func(error) bool { return false }})
		var sent atomic.Int64
		wait := func(ctx context.Context) (int, error) {
			if ctx.Err() == nil {
				sent.Add(1)
			}
			time.Sleep(LockWait)
			lock := &LockError{Table: "t"}
			db.recordLocks(ctx, lock)
			return 0, lock
		}
		var err error
		for range 1000 {
			ctx, cancel := context.WithTimeout(InGroup(t.Context(), "group"), LockWait/100)
			_, err = db.withSlot(ctx, []semaphore{db.slots.all}, func(p *permit) (int, error) { return p.linger(ctx, wait) })
			cancel()
		}
		if got, most := sent.Load(), int64(cap(db.slots.all)+10); got > most {
			t.Errorf("sent %d statements, want at most %d: one for each slot, and then one at a time", got, most)
		}
		if !strings.Contains(err.Error(), "a lock on the table t") {
			t.Errorf("got error %v, want the table", err)
		}
		time.Sleep(time.Minute)
	})
}
