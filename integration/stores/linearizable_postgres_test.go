//go:build postgres && linux

package stores_test

import (
	"context"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

// In addition to the workload's faults, connections break between a commit and its reply.
// Once per seed the server crashes, and once it loses its synchronous standby, accepts
// writes that time out, and is then replaced by that standby.
func TestPostgresIsLinearizable(t *testing.T) {
	p := newPair(t)
	eachStyle(t, func(t *testing.T, methods bool) { checkPostgresSeeds(t, p, methods) })
}

func checkPostgresSeeds(t *testing.T, p pair, methods bool) {
	checkSeeds(t, testenv.Size(1, 5, 50), func(t *testing.T, w *workload) {
		var link lossyLink
		db := p.primary.open(t, link.install)
		store := newOutside(t, openTx(t, db, newTable()))
		if w.methods = methods; !methods && w.seed%2 == 0 {
			store.store = newStore(t, db)
		}
		w.orders = newSQLOrders(t, store, db, newTable().Table)
		operate := func(f func() error) {
			store.do(func(context.Context) {
				if err := f(); err != nil {
					t.Error(err)
				}
			})
		}
		round := w.seed
		w.store, w.during = store, func() {
			switch round++; round % 4 {
			case 0:
				operate(p.restartPrimary)
				w.counts.add("server-crashes", 1)
			case 2:
				store.timeout.Store(int64(100 * time.Millisecond))
				operate(func() error { p.standby.crash(); return nil })
				pause(context.Background(), time.Second)
				operate(p.failOver)
				store.timeout.Store(0)
				w.counts.add("failovers", 1)
			}
			link.lose.Add(5)
		}
		t.Cleanup(func() { w.counts.add("connections-broken-after-commit", int(link.lost.Load())) })
	}, "server-crashes", "failovers", "connections-broken-after-commit")
}
