package entity_test

import (
	"context"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// Short jobs make a host lease many rows in advance. If those turn out to be long, they go back to the table.
func TestReserveOfShortJobsIsReturnedBehindLongOnes(t *testing.T) {
	const slots, keys = 4, 60
	for _, work := range []time.Duration{time.Second, 20 * time.Second} { // with and without a new estimate
		t.Run(work.String(), func(t *testing.T) {
			withPaths(t, 1, entity.Kind[account]{MaxDeliveries: slots}, func(t *testing.T, b *bank, _ *faultyStore) {
				var short, long journal
				b.onDeposit.Store(short.hook(10*time.Millisecond, nil))
				b.enqueueEach(5, "short")
				elapse(2 * time.Second)

				b.onDeposit.Store(long.hook(work, nil))
				b.enqueueEach(1, b.keysOwnedBy("n1", "long", keys)...)
				elapse(700 * time.Millisecond)
				reserved := make(map[string]bool)
				rows, _ := b.store.Pending(t.Context(), "account", keys)
				for _, row := range rows {
					if row.Attempts > 0 {
						reserved[row.Key] = true
					}
				}
				if n := len(reserved); n < 5*slots || n == keys {
					t.Fatalf("the host has leased %d of %d rows, want a large part", n, keys)
				}

				elapse(2 * time.Second)
				for range 10 {
					if n := b.leasedRows(); n > slots+1 {
						t.Fatalf("the host holds %d rows, want at most the %d that run and the next", n, slots)
					}
					elapse(370 * time.Millisecond)
				}

				elapse(keys/slots*work - 5*time.Second)
				long.wantFirstAttempts(t, keys)
				for i, run := range long.all()[:len(reserved)/slots*slots] {
					if !reserved[run.key] {
						t.Errorf("run %d, of %s, has overtaken a returned row", i, run.key)
					}
				}
			})
		})
	}
}

func TestReserveOfAlarmsIsReturned(t *testing.T) {
	const slots, keys, work = 4, 60, 5 * time.Second
	for name, rate := range map[string]float64{"no rate": 0, "MaxRate": 200} {
		t.Run(name, func(t *testing.T) {
			withPaths(t, 1, entity.Kind[account]{MaxDeliveries: slots, MaxRate: rate}, func(t *testing.T, b *bank, _ *faultyStore) {
				// Short jobs teach the host to lease many rows in advance. Then many long alarms
				// become due at once.
				var short, long journal
				b.onDeposit.Store(short.hook(10*time.Millisecond, nil))
				b.enqueueEach(5, "short")
				b.onAlarm.Store(long.hook(work, nil))
				for _, key := range b.keysOwnedBy("n1", "long", keys) {
					b.remind(key, 5*time.Second)
				}
				elapse(5500 * time.Millisecond)
				if n := b.leasedRows(); n < 5*slots {
					t.Fatalf("the host has leased %d of %d rows, want a large part", n, keys)
				}

				// Once the host sees that they are slow, it returns the rows that it cannot start
				// soon.
				elapse(2 * time.Second)
				if n := b.leasedRows(); n > slots+1 {
					t.Errorf("the host holds %d rows, want at most the %d that run and the next", n, slots)
				}

				// A returned row is charged no attempt.
				elapse(keys/slots*work - work)
				long.wantFirstAttempts(t, keys)
			})
		})
	}
}

// While reads are costly, they skip the Dues that an empty read has covered. A returned row has such a Due.
func TestReturnedRowsAreFoundWhileReadsAreSlow(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		var short, long journal
		b.onDeposit.Store(short.hook(time.Millisecond, nil))
		slow := b.store.link()
		slow.latency.Store(int64(2 * time.Millisecond))
		b.reopen(slow)
		b.enqueueEach(5, "short")
		elapse(time.Second)
		slow.before(opPoll, func(ctx context.Context, _ storeOp) error { return spend(ctx, 300*time.Millisecond) })
		elapse(time.Minute)

		for _, key := range []string{"a", "b", "c"} { // in different phases of the reads
			b.enqueueEach(20, "short")
			elapse(4 * time.Second)
			b.onDeposit.Store(long.hook(3*time.Second, nil))
			runs := len(long.all())
			b.enqueueEach(4, key)
			long.await(t, runs+1, 2*time.Second)
			b.onDeposit.Store(short.hook(time.Millisecond, nil))
			elapse(6 * time.Second)
			b.wantBalance(key, 4)
		}
	})
}
