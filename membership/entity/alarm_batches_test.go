package entity_test

import (
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// endlessBatches gives a key an alarm that calls Continue after each batch of 100 ms, until the test
// ends. It returns the runs of that alarm, and those of the other keys' alarms.
func (b *bank) endlessBatches(key string) (batches, others *journal) {
	batches, others = new(journal), new(journal)
	runBatch, runOther := batches.hook(100*time.Millisecond, nil), others.hook(0, nil)
	due := time.Now().Add(time.Second)
	b.onAlarm.Store(new(func(tx *accountTx) error {
		if tx.Key() != key {
			return (*runOther)(tx)
		}
		tx.State.Due = due
		tx.Continue()
		return (*runBatch)(tx)
	}))
	b.t.Cleanup(func() {
		b.onAlarm.Store(nil)
		elapse(time.Second)
	})
	b.change(key, func(tx *accountTx) { tx.State.Due = due })
	return batches, others
}

// One alarm always has another batch to run, on a host with a single turn. It must let a second
// alarm through, and otherwise keep running at full speed.
func TestBatchesTakeTurnsAtMaxDeliveries(t *testing.T) {
	for name, idle := range map[string]time.Duration{"active": time.Minute, "dormant": time.Second} {
		t.Run(name, func(t *testing.T) {
			withBanks(t, 1, entity.Kind[account]{MaxDeliveries: 1, Idle: idle}, func(t *testing.T, b *bank) {
				batches, others := b.endlessBatches("busy")
				b.remind("other", 5*time.Second)
				elapse(11 * time.Second)

				if runs := others.all(); len(runs) != 1 || runs[0].age > time.Second {
					t.Errorf("got the runs %v of the other alarm, want one that is at most 1s late", runs)
				}
				if got := len(batches.all()); got < 90 {
					t.Errorf("got %d batches of 100ms in 10s, want at least 90", got)
				}
			})
		})
	}
}

func TestDropEndsTheBatchesOfAnAlarm(t *testing.T) {
	withBanks(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		batches, _ := b.endlessBatches("busy")
		elapse(5050 * time.Millisecond)
		rows, err := b.admin().Pending(t.Context(), "account", 9)
		if len(rows) != 1 || err != nil {
			t.Fatalf("Pending = %v, %v, want the alarm", rows, err)
		}
		if found, err := b.admin().Drop(t.Context(), "account", rows[0].ID); !found || err != nil {
			t.Fatalf("Drop = %t, %v", found, err)
		}
		before := len(batches.all())
		elapse(time.Second)
		if more := len(batches.all()) - before; more > 0 {
			t.Fatalf("the dropped alarm began %d more batches", more)
		}
		if rows, err := b.admin().Pending(t.Context(), "account", 9); len(rows) != 0 || err != nil {
			t.Errorf("Pending = %v, %v after the drop, want nothing", rows, err)
		}

		b.remind("busy", 0)
		elapse(time.Second)
		if more := len(batches.all()) - before; more < 5 {
			t.Errorf("got %d batches in the second after the alarm's time changed, want about 10", more)
		}
	})
}
