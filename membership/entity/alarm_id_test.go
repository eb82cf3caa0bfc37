package entity_test

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// recordAlarmIDs makes the bank's alarm record the ID of each run, and fail while failing is set.
func (b *bank) recordAlarmIDs(failing *atomic.Bool) (ids func() []string) {
	var mu sync.Mutex
	var seen []string
	b.onAlarm.Store(new(func(tx *accountTx) error {
		mu.Lock()
		defer mu.Unlock()
		seen = append(seen, tx.ID())
		if failing.Load() {
			return errOverdrawn
		}
		return nil
	}))
	return func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Compact(slices.Clone(seen))
	}
}

func TestEachOccurrenceOfAnAlarmHasItsOwnID(t *testing.T) {
	for name, between := range map[string]func(*accountTx){
		"scheduled again": func(tx *accountTx) { tx.State.Due = time.Time{} },
		"key recreated":   func(tx *accountTx) { tx.Delete() },
	} {
		for _, succeeds := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s,succeeds=%t", name, succeeds), func(t *testing.T) {
				withBanks(t, 1, entity.Kind[account]{}, func(t *testing.T, b *bank) {
					var failing atomic.Bool
					failing.Store(!succeeds)
					ids := b.recordAlarmIDs(&failing)

					// Set the alarm for the same time three times, and remove it in between.
					due := time.Now().Add(time.Second)
					for range 3 {
						b.change("k", func(tx *accountTx) { tx.State.Due = due })
						elapse(10 * time.Second)
						b.change("k", between)
					}

					if got := ids(); len(got) != 3 || got[0] == got[2] {
						t.Errorf("three alarms for one time had the IDs %q, want three different ones", got)
					}
				})
			})
		}
	}
}

func TestAlarmKeepsItsIDThroughWritesDormancyAndMoves(t *testing.T) {
	withBanks(t, 2, entity.Kind[account]{Idle: time.Second}, func(t *testing.T, b *bank) {
		var failing atomic.Bool
		failing.Store(true)
		ids := b.recordAlarmIDs(&failing)

		// The alarm keeps failing through a write, dormancy and a move, and then succeeds.
		key := b.keyOf("n2")
		b.remind(key, -time.Hour)
		elapse(10 * time.Second)
		b.deposit(key, 1, 1)
		elapse(time.Minute)
		b.drain("n2")
		failing.Store(false)
		elapse(5 * time.Minute)

		b.wantBalance(key, 1+alarmCredit)
		if got := ids(); len(got) != 1 {
			t.Errorf("one alarm had the IDs %q", got)
		}
	})
}

// Hosts of earlier releases derive the ID from the time alone. They may have scheduled the alarm, or
// may run it next.
func TestAlarmHasTheIDOfEarlierReleasesUnlessThatCouldRepeat(t *testing.T) {
	derived := func(key string, due time.Time) string {
		sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %d %d", "account", key, 0, due.UnixMicro()))
		return hex.EncodeToString(sum[:16])
	}
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		var failing atomic.Bool
		failing.Store(true)
		ids := b.recordAlarmIDs(&failing)
		overdue := time.Now().Add(-time.Hour)
		state, _ := wire.AppendBody(nil, account{Due: overdue}, nil)
		if _, err := b.store.Swap(t.Context(), "account", "old", 0, state); err != nil {
			t.Fatal(err)
		}
		b.deposit("old", 1, 1)
		elapse(5 * time.Second)
		b.change("old", func(tx *accountTx) { tx.Delete() })

		future := time.Now().Add(time.Second)
		b.remind("new", time.Second)
		elapse(5 * time.Second)
		if got, want := ids(), []string{derived("old", overdue), derived("new", future)}; !slices.Equal(got, want) {
			t.Errorf("got the IDs %q, want %q", got, want)
		}
	})
}

// An alarm sends to 95 guests, ten in each run, and asks for the next run with Tx.Continue.
func TestAlarmWorksInBatches(t *testing.T) {
	type webinar struct {
		Starts time.Time
		Guests int
	}
	plan := entity.Method[int, struct{}]{Kind: "webinar", Name: "plan"}
	withBanks(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		var ids sync.Map
		var runs atomic.Int64
		k := entity.Kind[webinar]{Name: "webinar", Store: b.kind.Store, Handlers: []entity.Handler[webinar]{
			entity.Handle(plan, func(_ context.Context, tx *entity.Tx[webinar], guests int) (struct{}, error) {
				*tx.State = webinar{time.Now().Add(time.Second), guests}
				return struct{}{}, nil
			}),
			entity.Alarm(func(w *webinar) time.Time { return w.Starts }, func(_ context.Context, tx *entity.Tx[webinar]) error {
				runs.Add(1)
				if _, repeated := ids.LoadOrStore(tx.ID(), true); repeated && tx.State.Guests > 0 {
					t.Errorf("two batches have the ID %s", tx.ID())
				}
				for i := 0; i < 10 && tx.State.Guests > 0; i++ {
					deposit.Send(tx, "guests", 1)
					tx.State.Guests--
				}
				tx.Continue() // in the end without a change, which must fail
				return nil
			}),
		}}
		if _, err := entity.Start(t.Context(), b.Node("n1"), k); err != nil {
			t.Fatal(err)
		}

		if _, err := plan.Call(t.Context(), b.Node("n1"), "k", 95); err != nil {
			t.Fatal(err)
		}
		elapse(2 * time.Second)
		b.wantBalance("guests", 95)

		// With no guests left, the alarm must back off instead of spinning.
		elapse(time.Minute)
		if runs.Load() > 25 {
			t.Errorf("the alarm ran %d times for 10 batches, want at most 25", runs.Load())
		}
	})
}
