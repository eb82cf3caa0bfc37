package entity_test

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport"
)

func TestStoreAdminAgreesWithTheHosts(t *testing.T) {
	withPaths(t, 2, entity.Kind[account]{MaxAttempts: 1}, func(t *testing.T, b *bank, s *faultyStore) {
		ctx, direct := t.Context(), entity.StoreAdmin{Store: s}
		b.failByKey()
		b.enqueueEach(1, "x", "y")
		b.remind("alarm", time.Second)
		elapse(30 * time.Second)
		rows := testenv.Must(direct.Pending(ctx, "account", 10))
		if want := testenv.Must(b.operator("n1").Pending(ctx, "account", 10)); len(rows) != 3 || !reflect.DeepEqual(rows, want) {
			t.Fatalf("the store lists\n%+v\nand the hosts\n%+v", rows, want)
		}
		if stats := testenv.Must(direct.Stats(ctx)); len(stats) != 1 || stats[0].Parked != 3 {
			t.Errorf("Stats = %+v, want one kind with 3 parked rows", stats)
		}

		testenv.Must(s.Swap(ctx, "other", "k", 0, []byte{1}))
		if testenv.Must(direct.Drop(ctx, "other", rows[0].ID)) {
			t.Error("dropped the row of another kind")
		}
		b.onDeposit.Store(nil)
		b.onAlarm.Store(nil)
		n := testenv.Must(direct.RetryAll(ctx, "account"))
		elapse(10 * time.Second)
		if left := testenv.Must(direct.Pending(ctx, "account", 10)); n != 3 || len(left) > 0 {
			t.Errorf("retried %d of 3 rows, and these remain: %+v", n, left)
		}
	})
}

func TestStoreAdminRefusals(t *testing.T) {
	sealed := storetest.NewMemory()
	testenv.Must(sealed.Swap(t.Context(), "$store", "id", 0, []byte("sealed/ABCDEFGH")))
	for name, tt := range map[string]struct {
		store entity.Store
		kind  string
		want  error
	}{
		"no store":                {nil, "account", entity.ErrConfig},
		"the source of a copy":    {sealed, "account", entity.ErrConfig},
		"a mistyped kind":         {storetest.NewMemory(), "acount", entity.ErrNoHost},
		"the store's own records": {storetest.NewMemory(), "$store", transport.ErrBadRequest},
	} {
		if err := (entity.StoreAdmin{Store: tt.store}).Pause(t.Context(), tt.kind); !errors.Is(err, tt.want) {
			t.Errorf("%s: got %v, want %v", name, err, tt.want)
		}
	}
}
