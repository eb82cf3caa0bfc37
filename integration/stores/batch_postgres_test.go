//go:build postgres && linux

package stores_test

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/jackc/pgx/v5"
)

// swapTogether writes each key's name as its state, in one batch, and returns the outcomes.
// It holds the only connection of db until the writes are waiting.
func swapTogether(t *testing.T, db *sql.DB, store entity.Store, olds map[string]uint64) map[string]string {
	db.SetMaxOpenConns(1)
	conn, err := db.Conn(t.Context())
	must(t, err)
	var all, queued sync.WaitGroup
	var mu sync.Mutex
	outcomes := make(map[string]string)
	for key, old := range olds {
		queued.Add(1)
		all.Go(func() {
			_, err := store.Swap(waitingContext{t.Context(), sync.OnceFunc(queued.Done)}, "kind", key, old, []byte(key))
			mu.Lock()
			defer mu.Unlock()
			outcomes[key] = outcomeOf(err)
		})
	}
	queued.Wait()
	conn.Close()
	all.Wait()
	return outcomes
}

// A waitingContext reports that its user has begun to wait.
type waitingContext struct {
	context.Context
	waiting func()
}

func (c waitingContext) Done() <-chan struct{} {
	c.waiting()
	return c.Context.Done()
}

func TestPostgresBatches(t *testing.T) {
	s := newServer(t)
	admin := s.open(t)
	execute(t, admin, `CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'refused'; END $$`)
	eachStore(t, func(t *testing.T, open opener) {
		for _, tt := range []struct {
			name, setup  string // setup is a statement on the table
			old          uint64 // of the key "odd", which is missing
			lose         int64
			odd, others  string
			transactions int // that wrote the other rows
		}{
			{"one statement", "", 0, 0, "written", "written", 1},
			{"missing row", "", 7, 0, "conflict", "written", 0},
			{"invalid row", `ALTER TABLE %s ADD CHECK (state <> 'odd')`, 0, 0, "failed", "written", 2},
			{"failure after the result", `CREATE CONSTRAINT TRIGGER late AFTER INSERT ON %s INITIALLY DEFERRED
				FOR EACH ROW WHEN (NEW.key = 'odd') EXECUTE FUNCTION refuse()`, 0, 0, "failed", "written", 2},
			{"lost reply", "", 0, 1, "unknown", "unknown", 1},
		} {
			t.Run(tt.name, func(t *testing.T) {
				var link lossyLink
				db, c := s.open(t, link.install), newTable()
				store := open(t, db, c)
				swapTogether(t, db, store, map[string]uint64{"updated": 0, "stale": 0, "exists": 0})
				if tt.setup != "" {
					execute(t, admin, fmt.Sprintf(tt.setup, c.Table))
				}
				link.lose.Store(tt.lose)
				got := swapTogether(t, db, store, map[string]uint64{"odd": tt.old, "new": 0, "updated": 1, "stale": 2, "exists": 0})
				conflict := map[string]string{"written": "conflict", "unknown": "unknown"}[tt.others]
				want := map[string]string{"odd": tt.odd, "new": tt.others, "updated": tt.others, "stale": conflict, "exists": conflict}
				if !maps.Equal(got, want) {
					t.Errorf("got outcomes %v, want %v", got, want)
				}
				for key, want := range map[string]uint64{"odd": map[string]uint64{"written": 1, "unknown": 1}[tt.odd], "new": 1, "updated": 2, "stale": 1, "exists": 1} {
					if state, version, err := store.Load(t.Context(), "kind", key); err != nil || version != want || want > 0 && string(state) != key {
						t.Errorf("Load(%q) = %q, %d, %v, want version %d", key, state, version, err, want)
					}
				}
				var n int
				must(t, admin.QueryRow(`SELECT count(DISTINCT xmin::text) FROM `+c.Table+` WHERE key IN ('new', 'updated')`).Scan(&n))
				if tt.transactions > 0 && n != tt.transactions {
					t.Errorf("got %d transactions, want %d", n, tt.transactions)
				}
			})
		}

		t.Run("a locked row does not block its batch", func(t *testing.T) {
			db, c := s.open(t), newTable()
			store := open(t, db, c)
			swapTogether(t, db, store, map[string]uint64{"locked": 0, "free": 0})
			tx, err := admin.Begin()
			must(t, err)
			defer tx.Rollback()
			_, err = tx.Exec(`SELECT FROM ` + c.Table + ` WHERE key = 'locked' FOR UPDATE`)
			must(t, err)
			result := make(chan map[string]string, 1)
			go func() { result <- swapTogether(t, db, store, map[string]uint64{"locked": 1, "free": 1}) }()
			waitFor(t, admin, `SELECT version = 2 FROM `+c.Table+` WHERE key = 'free'`)
			tx.Rollback()
			if got := <-result; got["locked"] != "written" || got["free"] != "written" {
				t.Errorf("got outcomes %v, want both written", got)
			}
		})

		// A small analyzed table is scanned in sequence, which under serializable locks all of it.
		t.Run("serialization failures are not conflicts", func(t *testing.T) {
			db, c := s.open(t, setting("default_transaction_isolation", "serializable")), newTable()
			var stores []entity.Store // one per key, so that no writes share a statement
			for i := range 8 {
				stores = append(stores, open(t, db, c))
				increment(t, stores[i], i, 1)
			}
			execute(t, db, `ANALYZE `+c.Table)
			var all sync.WaitGroup
			for i, store := range stores {
				all.Go(func() { increment(t, store, i, 25) })
			}
			all.Wait()
		})

		t.Run("connections are bounded", func(t *testing.T) {
			var dials atomic.Int64
			db := s.open(t, func(c *pgx.ConnConfig) {
				c.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
					dials.Add(1)
					return (&net.Dialer{Timeout: time.Minute}).DialContext(ctx, network, addr)
				}
			})
			store := open(t, db, newTable())
			var all sync.WaitGroup
			for key := range 2000 {
				all.Go(func() { increment(t, store, key, 2) })
			}
			if all.Wait(); dials.Load() > 16 {
				t.Errorf("opened %d connections, want at most 16", dials.Load())
			}
		})
	})
}

// increment loads and swaps a key n times, as its only writer.
func increment(t *testing.T, store entity.Store, key, n int) {
	for range n {
		state, version, err := store.Load(t.Context(), "kind", fmt.Sprint(key))
		if err == nil {
			_, err = store.Swap(t.Context(), "kind", fmt.Sprint(key), version, append(state, 1))
		}
		if err != nil {
			t.Error(err)
			return
		}
	}
}
