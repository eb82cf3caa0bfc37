package entity_test

import (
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
