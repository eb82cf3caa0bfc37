package stores_test

import (
	"context"
	"database/sql"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	"github.com/clusterluck/clusterluck/transport"
)

// Never regenerate the files in testdata/format1: a new format gets a new directory. sqlite.db and
// postgres.sql hold what a host of commit 2090a02 stored, in SQLite and in PostgreSQL 15. The keys are:
//
//   - "plain\xff", with a balance of 7 and the receipt of its call;
//   - "deleted", which had a balance;
//   - "late", with an alarm that is due and has failed;
//   - "later", with an alarm in the year 2200;
//   - "receiver", which has no state, and to which a deposit of 5 is queued and has failed.
//
// The times of the failed rows were moved back five years, so that they are due by any clock.
type savings struct {
	Balance int
	Due     time.Time
}

var (
	depositSavings = entity.Method[int, int]{Kind: "savings", Name: "deposit"}
	year2200       = time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC)
)

func TestFormat1SQLiteOpens(t *testing.T) {
	store, db := openSQLiteFixture(t, "sqlite.db")
	checkFormat1(t, store)
	var due int64
	must(t, db.QueryRow(`SELECT due FROM clusterluck_entities_queue`).Scan(&due))
	if due != year2200.UnixMicro() {
		t.Errorf("the remaining alarm is due at %v, want %v", time.UnixMicro(due), year2200)
	}
}

// checkFormat1 starts a host on a store that holds a fixture, and checks that it finishes the
// queued work and continues from the stored states.
func checkFormat1(t *testing.T, store fullStore) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	if b, err := store.Backlog(ctx, "savings"); err != nil || b.Messages != 1 || b.LateAlarms != 1 {
		t.Fatalf("Backlog = %+v, %v, want one message and one late alarm", b, err)
	}
	node, err := membership.Start(ctx, membership.Config{ID: "a", Addr: "127.0.0.1:0", Cookie: transport.NewCookie()})
	must(t, err)
	defer node.Close()
	kind := entity.Kind[savings]{Name: "savings", Store: store, Handlers: []entity.Handler[savings]{
		entity.Handle(depositSavings, func(_ context.Context, tx *entity.Tx[savings], n int) (int, error) {
			tx.State.Balance += n
			return tx.State.Balance, nil
		}),
		entity.Alarm(func(s *savings) time.Time { return s.Due }, func(_ context.Context, tx *entity.Tx[savings]) error {
			*tx.State = savings{Balance: tx.State.Balance + 100}
			return nil
		}),
	}}
	_, err = entity.Start(ctx, node, kind)
	must(t, err)
	for tick := time.Tick(20 * time.Millisecond); ; <-tick {
		pending, err := store.Pending(ctx, "savings", 10)
		must(t, err)
		if len(pending) == 0 {
			break
		}
	}

	want := map[string]int{"plain\xff": 7, "late": 101, "later": 2, "receiver": 5}
	got := make(map[string]int)
	for item, err := range kind.Scan(ctx, node) {
		must(t, err)
		got[item.Key] = item.State.Balance
	}
	if !maps.Equal(got, want) {
		t.Errorf("got balances %v, want %v", got, want)
	}
	want["deleted"] = 0
	for key, balance := range want {
		if got, err := depositSavings.Call(ctx, node, key, 1); got != balance+1 || err != nil {
			t.Errorf("deposit to %q = %d, %v, want %d", key, got, err, balance+1)
		}
	}
}

// sqlite-salted.db holds the records that a host of commit e4d690eb adds to those of sqlite.db: the
// store's ID and clock, and the salt of an alarm that was set for a time in the past. The alarm belongs
// to the key "overdue", whose balance is 107, and its handler has failed under the ID alarmID.
func TestFormat1SQLiteKeepsStoreAndAlarmIDs(t *testing.T) {
	const storeID, alarmID = "LFOA3BCW", "6a4d3a29765415d5065b727770553b59"
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	store, _ := openSQLiteFixture(t, "sqlite-salted.db")
	node, err := membership.Start(ctx, membership.Config{ID: "a", Addr: "127.0.0.1:0", Cookie: transport.NewCookie()})
	must(t, err)
	defer node.Close()

	type run struct {
		id      string
		balance int
	}
	runs := make(chan run, 16)
	_, err = entity.Start(ctx, node, entity.Kind[savings]{Name: "savings", Store: store, Handlers: []entity.Handler[savings]{
		entity.Alarm(func(s *savings) time.Time { return s.Due }, func(_ context.Context, tx *entity.Tx[savings]) error {
			runs <- run{tx.ID(), tx.State.Balance}
			tx.State.Due = time.Time{}
			return nil
		}),
	}})
	must(t, err)
	select {
	case got := <-runs:
		if want := (run{alarmID, 107}); got != want {
			t.Errorf("the alarm ran with %+v, want %+v", got, want)
		}
	case <-ctx.Done():
		t.Fatal("the alarm did not run")
	}
	if record, err := store.Fetch(ctx, "$store", "id"); err != nil || string(record.State) != storeID {
		t.Errorf("the store's ID is %q, %v, want %q", record.State, err, storeID)
	}
}

// openSQLiteFixture opens a copy of a file in testdata/format1.
func openSQLiteFixture(t *testing.T, name string) (*sqlitestore.Store, *sql.DB) {
	data, err := os.ReadFile(filepath.Join("testdata", "format1", name))
	must(t, err)
	path := newFile(t)
	must(t, os.WriteFile(path, data, 0o600))
	return openSQLite(t, path)
}
