package queue

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

func TestHostsShareAPollerOnlyForEqualStores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ps Pollers
		join := func(value any) (*Poller, context.CancelFunc) {
			life, leave := context.WithCancel(t.Context())
			return ps.Join(life, value, new(store.Client)), leave
		}
		first, leaveFirst := join("db")
		second, leaveSecond := join("db")
		if first != second {
			t.Error("equal stores have different pollers")
		}
		for _, value := range []any{"other", []string{"not comparable"}} {
			if p, _ := join(value); p == first {
				t.Errorf("the store %v shares the poller of another", value)
			}
		}
		leaveFirst()
		synctest.Wait()
		if first.life.Err() != nil {
			t.Error("the poller has ended before its last member")
		}
		leaveSecond()
		synctest.Wait()
		if next, _ := join("db"); first.life.Err() == nil || next == first {
			t.Error("the poller has outlived its last member")
		}
	})
}
