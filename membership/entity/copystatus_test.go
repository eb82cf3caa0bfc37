package entity_test

import (
	"log/slog"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

func TestCopyKeepsStatusesAndErrors(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		ctx := t.Context()
		from, to := filledStore(t, 4), storetest.NewMemory()
		time.Sleep(time.Hour)

		// Give three of the four alarms a status and an error.
		for i, status := range []store.Status{store.StatusBlocked, store.StatusPostponed, store.StatusCrashed} {
			c := store.Change{
				Kind: "account", Key: strconv.Itoa(i), Delay: time.Hour, Attempts: i,
				Pos: store.NoPosition, Status: status, Crashes: i, SetError: true, Error: "cause",
			}
			if _, err := store.TableOf(from).Change(ctx, []store.Change{c}); err != nil {
				t.Fatal(err)
			}
		}

		if _, err := entity.CopyStore(ctx, entity.CopyConfig{From: from, To: to}); err != nil {
			t.Fatal(err)
		}
		want, _ := store.TableOf(from).List(ctx, "account", 9)
		if got, err := store.TableOf(to).List(ctx, "account", 9); len(got) != 4 || !reflect.DeepEqual(got, want) {
			t.Errorf("the copy has the rows %+v (error %v), want %+v", got, err, want)
		}

		// A wrapper has no columns for those, so the copy reports the three rows.
		var log strings.Builder
		other := struct{ entity.BulkStore }{storetest.NewMemory()}
		_, err := entity.CopyStore(ctx, entity.CopyConfig{From: to, To: other, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		if err != nil || !strings.Contains(log.String(), "rows=3") {
			t.Errorf("a copy to a store without the columns returned %v, and logged %q", err, &log)
		}
	})
}

func TestCopyWithoutTheColumnsKeepsParkedErrors(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{MaxAttempts: 1}, func(t *testing.T, b *bank) {
		b.onDeposit.Store(new(journal).hook(0, errOverdrawn))
		b.enqueueEach(1, "k")
		elapse(time.Second)
		want := b.queuedRows(1)[0].Error
		b.hosts["n1"].Close()
		to := newFaultyStore().adapter()
		c := entity.CopyConfig{From: b.store.Memory, To: struct{ entity.BulkStore }{to.Memory}, Logger: slog.New(slog.DiscardHandler)}
		for range 2 { // the second confirms the first
			if _, err := entity.CopyStore(t.Context(), c); err != nil {
				t.Fatal(err)
			}
		}
		b.restart("n1", to)
		if p := b.queuedRows(1)[0]; !p.Parked || p.Error != want || want == "" {
			t.Errorf("got %+v, want a parked row with the error %q", p, want)
		}
	})
}
