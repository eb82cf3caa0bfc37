package main

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/entitytest"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

var strict = entitytest.Config{Strict: true}

// tryAcquire waits up to a second for a slot.
func tryAcquire(t *testing.T, s semaphore) (lease, error) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second+backoff/2)
	defer cancel()
	return s.acquire(ctx)
}

func mustAcquire(t *testing.T, s semaphore) lease {
	t.Helper()
	l, err := tryAcquire(t, s)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func wantFull(t *testing.T, s semaphore, when string) {
	t.Helper()
	if l, err := tryAcquire(t, s); !errors.Is(err, errFull) {
		t.Fatalf("acquire %s = %v, %v, want %v", when, l, err, errFull)
	}
}

func TestPausedHolderIsFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := strict.Start(t, semaphores(nil))
		a, b := semaphore{env.Node(), "l", 1, time.Minute}, semaphore{env.Node(), "l", 1, time.Minute}
		var r resource
		paused := mustAcquire(t, a)
		env.Advance(50 * time.Second)
		if _, err := a.renew(t.Context(), paused); err != nil {
			t.Fatal(err)
		}
		env.Advance(50 * time.Second)
		wantFull(t, b, "after a renewal")

		env.Advance(10 * time.Second)
		if err := r.write(mustAcquire(t, b), "b"); err != nil {
			t.Fatal(err)
		}
		if err := r.write(paused, "a"); !errors.Is(err, errStale) || r.read(0) != "b" {
			t.Errorf("the paused holder's write: %v, and the value is %q; want %v and b", err, r.read(0), errStale)
		}
		if _, err := a.renew(t.Context(), paused); !errors.Is(err, errExpired) {
			t.Errorf("the paused holder's renewal: %v, want %v", err, errExpired)
		}
		if err := a.release(t.Context(), paused); err != nil {
			t.Fatal(err)
		}
		wantFull(t, a, "after the paused holder's release")
	})
}

// Each node in turn is cut off, so that two hosts run the lock at once. Then one crashes.
func TestLeaseSurvivesPartitionsAndCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := entitytest.Config{Nodes: 3}.Start(t, semaphores(nil)).Cluster()
		nodes := c.Nodes()
		lock := func(i int) semaphore { return semaphore{nodes[i%3], "l", 1, time.Hour} }
		held := mustAcquire(t, lock(0))
		for i, node := range c.Nodes() {
			c.Partition(node.ID())
			c.WaitAgree()
			wantFull(t, lock(i), "on the minority side")
			wantFull(t, lock(i+1), "on the majority side")
			if err := lock(i).release(t.Context(), held); err != nil {
				t.Fatal(err)
			}
			next := mustAcquire(t, lock(i+1))
			if next.Token <= held.Token {
				t.Errorf("token %d follows %d", next.Token, held.Token)
			}
			held = next
			wantFull(t, lock(i), "with a stale cached state")
			c.Heal()
			c.WaitAgree()
		}
		c.Kill("n2", "n3")
		c.WaitAgree()
		wantFull(t, lock(0), "after two crashes")
	})
}

// A restore takes the lock's state back, but not the highest token that the resource has seen.
func TestTokensGrowAcrossARestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kind := semaphores(nil)
		env := strict.Start(t, kind)
		lock := semaphore{env.Node(), "l", 1, time.Minute}
		var r resource
		writeLocked := func(value string) lease {
			t.Helper()
			l := mustAcquire(t, lock)
			if err := errors.Join(r.write(l, value), lock.release(t.Context(), l)); err != nil {
				t.Errorf("the holder's write %s: %v", value, err)
			}
			return l
		}

		writeLocked("before the backup")
		backup := entitytest.State(env, kind, lock.name)
		var stale lease
		for range 50 {
			stale = writeLocked("after the backup")
		}

		env.Advance(time.Second) // the time that the restore takes
		entitytest.Seed(env, kind, lock.name, backup)

		writeLocked("after the restore")
		if err := r.write(stale, "stale"); !errors.Is(err, errStale) {
			t.Errorf("a write with a lease from before the restore: %v, want %v", err, errStale)
		}
	})
}

func TestTokensGrowOnAHostWhoseClockIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kind := semaphores(nil)
		env := strict.Start(t, kind)
		last := uint64(time.Now().Add(time.Hour).UnixMicro())
		entitytest.Seed(env, kind, "l", slots{Token: last})

		if next := mustAcquire(t, semaphore{env.Node(), "l", 1, time.Minute}); next.Token <= last {
			t.Errorf("token %d follows %d", next.Token, last)
		}
	})
}

// lossyStore loses the reply to every fifth write.
type lossyStore struct {
	entity.TxStore
	writes atomic.Int64
}

func (s *lossyStore) Commit(ctx context.Context, c entity.Commit) (uint64, error) {
	version, err := s.TxStore.Commit(ctx, c)
	if s.writes.Add(1)%5 == 0 {
		return 0, errors.New("reply lost")
	}
	return version, err
}

// No lease expires here, so a slot that a retry leaked would stay held.
func TestSemaphoreAdmitsOneHolderPerSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := clustertest.New(t, 3, entitytest.Host(semaphores(&lossyStore{TxStore: storetest.NewMemory()}))).Nodes()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var r resource
		var busy [3]atomic.Bool
		var workers sync.WaitGroup
		for i := range 12 {
			workers.Go(func() {
				s := semaphore{nodes[i%3], "s", len(busy), time.Hour}
				l, err := s.acquire(ctx)
				if err != nil {
					t.Error(err)
					return
				}
				if busy[l.Slot].Swap(true) {
					t.Errorf("slot %d has two holders", l.Slot)
				}
				time.Sleep(time.Second)
				busy[l.Slot].Store(false)
				if err := errors.Join(r.write(l, "x"), s.release(ctx, l)); err != nil {
					t.Error(err)
				}
			})
		}
		workers.Wait()
		s := semaphore{nodes[0], "s", len(busy), time.Hour}
		for range busy {
			mustAcquire(t, s)
		}
		wantFull(t, s, "of a fourth slot")
	})
}

func TestInvalidSemaphoreIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := strict.Start(t, semaphores(nil)).Node()
		mustAcquire(t, semaphore{c, "two", 2, time.Hour})
		for _, s := range []semaphore{{c, "two", 3, time.Hour}, {c, "x", 0, time.Hour}, {c, "x", maxSlots + 1, time.Hour}, {c, "x", 1, 0}} {
			if _, err := tryAcquire(t, s); !errors.Is(err, errInvalid) {
				t.Errorf("%s with %d slots and a TTL of %v: %v, want %v", s.name, s.slots, s.ttl, err, errInvalid)
			}
		}
		if _, err := tryAcquire(t, semaphore{c, "", 1, time.Hour}); !errors.Is(err, entity.ErrKey) || errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("an empty name: %v, want %v without retries", err, entity.ErrKey)
		}
	})
}

// The program runs as a user would start it, on loopback.
func TestRun(t *testing.T) {
	want := regexp.MustCompile(`^a holds the lock with token (\d+), and is paused
b holds the lock with token (\d+), and writes
a resumes and writes: stale fencing token: got (\d+), want at least (\d+)
a cannot renew its lease
the report is "written by b"
worker 1 holds slot 0
worker 2 holds slot 1
worker 1 releases slot 0
worker 3 holds slot 0
$`)
	var out strings.Builder
	if err := run(t.Context(), &out); err != nil {
		t.Fatal(err)
	}
	tokens := want.FindStringSubmatch(out.String())
	if tokens == nil {
		t.Fatalf("printed\n%s\nwant\n%s", out.String(), want)
	}
	if granted, refused := tokens[1:3], tokens[3:5]; !slices.Equal(granted, refused) {
		t.Errorf("the refusal names the tokens %v, want %v", refused, granted)
	}
}
