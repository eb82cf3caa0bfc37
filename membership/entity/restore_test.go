package entity_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A billing renews every 5 seconds, in two batches each time.
type billing struct {
	Renew   time.Time
	Batches int // that remain
}

var (
	startBilling = entity.Method[billing, int]{Kind: "plan", Name: "start"}
	chargePlan   = entity.Method[int, int]{Kind: "plan", Name: "charge"} // the request counts further hops
)

// billings returns a kind whose handlers write their Tx.ID to ids.
func billings(ids *lineLog) entity.Kind[billing] {
	charge := func(tx *entity.Tx[billing], hops int) {
		fmt.Fprint(ids, tx.ID())
		for range hops {
			chargePlan.Send(tx, "payments", hops-1)
		}
	}
	return entity.Kind[billing]{Handlers: []entity.Handler[billing]{
		entity.Handle(startBilling, func(_ context.Context, tx *entity.Tx[billing], b billing) (int, error) {
			*tx.State = b
			charge(tx, 2)
			return 0, nil
		}),
		entity.Handle(chargePlan, func(_ context.Context, tx *entity.Tx[billing], hops int) (int, error) {
			charge(tx, hops)
			return 0, nil
		}),
		entity.Alarm(func(b *billing) time.Time { return b.Renew }, func(_ context.Context, tx *entity.Tx[billing]) error {
			charge(tx, 2)
			tx.State.Batches--
			switch {
			case tx.State.Batches == 0:
				tx.Delete()
			case tx.State.Batches%2 == 1:
				tx.Continue()
			default:
				tx.State.Renew = tx.State.Renew.Add(5 * time.Second)
			}
			return nil
		}),
	}}
}

// backUp returns a copy of the store, and leaves the host stopped.
func (d *deployment) backUp() entity.Store {
	d.t.Helper()
	d.stop()
	backup := storetest.NewMemory()
	_, err := entity.CopyStore(d.t.Context(), entity.CopyConfig{From: d.store, To: backup})
	d.must(err)
	d.must(entity.UnsealStore(d.t.Context(), d.store))
	return backup
}

// beginBilling leaves a paused kind with a future alarm, an overdue one, and messages.
func (d *deployment) beginBilling(ids *lineLog) {
	ctx := d.t.Context()
	deploy(d, billings(ids))
	d.must(d.Pause(ctx, "plan"))
	for key, after := range map[string]time.Duration{"future": 15 * time.Second, "overdue": 0} {
		_, err := startBilling.CallWithID(ctx, d.nodes[0], key, "id", billing{time.Now().Add(after), 6})
		d.must(err)
	}
	d.must(startBilling.Enqueue(ctx, d.store.(entity.Enqueuer), "enqueued", billing{time.Now().Add(15 * time.Second), 6}))
	ids.take("")
}

// finishBilling runs all work, including one more call, and returns the sorted IDs.
func (d *deployment) finishBilling(ids *lineLog) []string {
	d.t.Helper()
	d.must(d.Resume(d.t.Context(), "plan"))
	_, err := startBilling.CallWithID(d.t.Context(), d.nodes[0], "called", "id", billing{time.Unix(1, 0), 2})
	d.must(err)
	elapse(30 * time.Second)
	got := slices.Compact(slices.Sorted(slices.Values(ids.take(""))))
	// Each of 4 starts and 20 batches causes 4 charges. Two starts have run before.
	if want := 24*5 - 2; len(got) != want {
		d.t.Errorf("got %d distinct IDs, want %d", len(got), want)
	}
	return got
}

func TestWorkKeepsItsIDsAfterARestore(t *testing.T) {
	withDeployment(t, func(t *testing.T, d *deployment) {
		var ids lineLog
		d.beginBilling(&ids)
		backup := d.backUp()
		deploy(d, billings(&ids))
		first := d.finishBilling(&ids)

		d.stop()
		d.store = backup
		deploy(d, billings(&ids))
		if !slices.Equal(first, d.finishBilling(&ids)) {
			t.Error("the work ran with other IDs")
		}
	}, storeMode)
}

func TestUpgradeStore(t *testing.T) {
	withDeployment(t, func(t *testing.T, d *deployment) {
		ctx := t.Context()
		_, err := d.store.Swap(ctx, ownKind, "id", 0, []byte("AAAAAAAA")) // as an earlier release has left it
		d.must(err)
		var ids lineLog
		d.beginBilling(&ids)
		rows, err := d.Pending(ctx, "plan", 100)
		d.must(err)
		ran := d.finishBilling(&ids)
		for _, row := range rows {
			if row.Method != "" && !slices.Contains(ran, row.ID) {
				t.Errorf("message %s ran with an ID that an older host would not use", row.ID)
			}
		}

		// The gateway of an older host lacks the event.
		old, err := genserver.Start(d.nodes[1].Kernel(), protocol.AdminServer, func(context.Context, *genserver.Server) error { return nil })
		d.must(err)
		if _, err := d.UpgradeStore(ctx); !errors.Is(err, entity.ErrOldHost) {
			t.Errorf("beside an older host: got the error %v", err)
		}
		d.must(old.Stop(ctx))
		d.store = d.backUp()
		for _, want := range []bool{true, false} {
			deploy(d, billings(&ids))
			before := d.host.Stats().OldFormat
			if changed, err := d.UpgradeStore(ctx); before != want || changed != want || err != nil || d.host.Stats().OldFormat {
				t.Errorf("OldFormat was %t, and UpgradeStore = %t, %v, want %t", before, changed, err, want)
			}
		}
	}, storeMode)
}
