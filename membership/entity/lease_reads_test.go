package entity_test

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/internal/sibling"
)

// These tests check the reads by which a host finds the leases of the others.

// A lookStore fails those reads, and counts their rows.
type lookStore struct {
	*faultyStore
	failing atomic.Bool
	rows    atomic.Int64
}

func (s *lookStore) NativeStore() any { return s.Memory }

func (s *lookStore) AroundQueue(ctx context.Context, method string, run func(context.Context) (int, error)) error {
	return s.faultyStore.AroundQueue(ctx, method, func(ctx context.Context) (int, error) {
		if method != "Held" {
			return run(ctx)
		}
		if s.failing.Load() {
			return 0, errCut
		}
		n, err := run(ctx)
		s.rows.Add(int64(n))
		return n, err
	})
}

// watchLooks restarts a host on a lookStore.
func (b *bank) watchLooks(id string) *lookStore {
	s := &lookStore{faultyStore: b.store.link()}
	s.latency.Store(int64(2 * time.Millisecond))
	b.restart(id, s)
	elapse(time.Second)
	return s
}

func TestFailedLookEndsNoHoldAfterAMove(t *testing.T) {
	for name, tt := range map[string]struct {
		from, lasts time.Duration
		runs        int // within 15 s of the move
	}{
		"the first look":    {0, time.Second, 1},
		"a later look":      {2 * time.Second, time.Second, 1},
		"less than a lease": {2 * time.Second, 9 * time.Second, 1},
		"more than a lease": {2 * time.Second, 12 * time.Second, 2},
	} {
		t.Run(name, func(t *testing.T) {
			withPaths(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank, _ *faultyStore) {
				looks := b.watchLooks("n1")
				var j journal
				b.onDeposit.Store(j.hook(20*time.Second, nil))
				b.enqueueEach(2, b.keyOf("n2"))
				j.await(t, 1, 2*time.Second)

				go b.hosts["n2"].Drain(t.Context())
				time.AfterFunc(tt.from, func() { looks.failing.Store(true) })
				time.AfterFunc(tt.from+tt.lasts, func() { looks.failing.Store(false) })
				elapse(15 * time.Second)
				j.wantFirstAttempts(t, tt.runs)
				elapse(2 * time.Minute)
				b.queuedRows(0)
			})
		})
	}
}

func TestFailedLookStartsNothingAtASeparatedReplica(t *testing.T) {
	withSeparated(t, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.deposit("k", 1, 1)
		looks := b.watchLooks("n1")
		looks.failing.Store(true)
		time.AfterFunc(4*time.Second, func() { looks.failing.Store(false) })

		var j journal
		b.onDeposit.Store(j.hook(5*time.Second, nil))
		b.enqueueEach(3, "k")
		j.await(t, 1, 6*time.Second)
		b.succeed(b.update(b.within(time.Minute), b.Node("n1"), "k"))
		elapse(30 * time.Second)
		j.wantFirstAttempts(t, 3)
	})
}

func TestCallReadsOnlyTheLeasesOfItsKey(t *testing.T) {
	withSeparated(t, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		looks := b.watchLooks("n1")
		b.slowDeposits(20 * time.Second)
		for i := range 30 {
			b.enqueueEach(1, strconv.Itoa(i))
		}
		elapse(3 * time.Second)

		looks.rows.Store(0)
		b.succeed(b.update(t.Context(), b.Node("n1"), "idle"))
		if n := looks.rows.Load(); n != 0 {
			t.Errorf("the call has read %d leases, want 0", n)
		}
	})
}

// Until n1 notices n2, it runs its backlog without a rest, like a host of an earlier release.
func TestNewcomersCallsWaitForAReplicaThatHasNotNoticedIt(t *testing.T) {
	const jobs = 10
	withSeparated(t, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.hosts["n2"].Close()
		b.hosts["n3"].Close()
		sibling.Of(b.Node("n1")).ReportRegistry(nil, nil)
		b.deposit("k", 1, 1)
		var j journal
		b.onDeposit.Store(j.hook(700*time.Millisecond, nil))
		b.enqueueEach(jobs, "k")
		elapse(time.Second)

		b.start(b.Node("n2"))
		time.AfterFunc(5*time.Second, func() {
			sibling.Of(b.Node("n1")).ReportRegistry([]membership.Replica{{ID: "n2", Kinds: []string{"account"}}}, nil)
		})
		b.succeed(b.update(b.within(time.Minute), b.Node("n2"), "k"))
		elapse(30 * time.Second)
		j.wantFirstAttempts(t, jobs)
	})
}
