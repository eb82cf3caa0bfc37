package stores_test

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
)

// A fixture is a directory of testdata with what one host has stored in SQLite, PostgreSQL 15 and MySQL 8.4.
// Never regenerate one: a new format gets a new directory.
//
// The kind "savings" has these keys:
//
//   - "plain\xff", with a balance of 7, which has sent the three messages below;
//   - "receiver", to which a deposit of 5 is parked, with its error;
//   - "postponed", whose handler has postponed a deposit of 6 by a year, to which a century was added afterward;
//   - "delayed", to which a deposit of 8 is due in the year 2200;
//   - "deleted", which had a balance;
//   - "late", with a balance of 1 and a parked alarm, with its error;
//   - "later", with a balance of 2 and an alarm in the year 2200;
//   - "repeated", with 40 deposits of 1, whose request IDs "1" to "40" last for 100 years.
//
// The kind "paused" is paused. Its key "waiting" has a balance of 4, and a deposit of 9 in the queue.
type fixture struct {
	dir       string
	oldFormat bool
	parkedIDs map[string]string // the Tx.ID with which the parked deposit has run, by file
}

var fixtures = []fixture{
	// Commit 1885cef has written these: the first migration, store format 1, statuses as marks in the
	// column due, errors in records, and all request IDs in their key's record.
	{dir: "schema1", oldFormat: true, parkedIDs: map[string]string{
		"sqlite.db":    "01a2e5714838fc8f358a87b9d49f96a8",
		"postgres.sql": "01a2e57148dce7709f950332e783de59",
		"mysql.sql":    "01a2e5714a67907971e3716024491e6c",
	}},
	// Commit 83e06f4 has written these: migrations 1 to 4, store format 2, and rows of request IDs.
	{dir: "format2", parkedIDs: map[string]string{
		"sqlite.db":    "01a2e5728ae067eed2e68bd7d6b6330e",
		"postgres.sql": "01a2e5728b6120fbd9ab4c7b0e6414d1",
		"mysql.sql":    "01a2e5728ee118084298fd7981afaa2f",
	}},
}

func TestSQLiteFixturesOpen(t *testing.T) {
	for _, f := range fixtures {
		t.Run(f.dir, func(t *testing.T) {
			t.Parallel()
			path := newFile(t)
			must(t, os.WriteFile(path, []byte(f.read(t, "sqlite.db")), 0o600))
			store, _ := openSQLite(t, path)
			f.check(t, "sqlite.db", store)
		})
	}
}

func (f fixture) read(t *testing.T, file string) string {
	data, err := os.ReadFile(filepath.Join("testdata", f.dir, file))
	must(t, err)
	return string(data)
}

// check starts hosts on a store that holds a file of f, compares all of its content, and finishes its work.
func (f fixture) check(t *testing.T, file string, store fullStore) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	wantOldFormat(t, store, f.oldFormat)
	node, err := membership.Start(ctx, membership.Config{ID: "a", Addr: "127.0.0.1:0", Cookie: transport.NewCookie()})
	must(t, err)
	defer node.Close()
	parkedID := make(chan string, 16)
	active, paused := fixtureKind("savings", store, parkedID), fixtureKind("paused", store, nil)
	must(t, errorOf(active.Start(ctx, node)))
	pausedHost, err := paused.Start(ctx, node)
	must(t, err)
	wantOldFormat(t, store, false)

	admin := entity.Admin{Kernel: node.Kernel(), Node: "a"}
	checkFixtureQueue(t, admin)
	if !pausedHost.Stats().Paused {
		t.Error("the pause is lost")
	}
	for _, n := range []int{1, 16, 17, 40, 41} { // only the last is new
		if got, err := depositSavings.CallWithID(ctx, node, "repeated", strconv.Itoa(n), 1); got != n || err != nil {
			t.Errorf("request %d got the reply %d, %v, want %[1]d", n, got, err)
		}
	}
	must(t, wantBalances(ctx, node, active, map[string]int{"plain\xff": 7, "late": 1, "later": 2, "repeated": 41}))
	must(t, wantBalances(ctx, node, paused, map[string]int{"waiting": 4}))

	rows, err := admin.Pending(ctx, "savings", 10)
	must(t, err)
	for _, row := range rows {
		must(t, errorOf(admin.Retry(ctx, "savings", row.ID)))
	}
	must(t, admin.Resume(ctx, "paused"))
	eventually(t, time.Minute, func() error {
		return wantBalances(ctx, node, active, map[string]int{"plain\xff": 7, "late": 101, "later": 2, "repeated": 41, "receiver": 5, "postponed": 6})
	})
	eventually(t, time.Minute, func() error { return wantBalances(ctx, node, paused, map[string]int{"waiting": 13}) })
	if got, want := <-parkedID, f.parkedIDs[file]; got != want {
		t.Errorf("the parked deposit has run with the ID %s, want %s", got, want)
	}
}

func checkFixtureQueue(t *testing.T, admin entity.Admin) {
	rows, err := admin.Pending(t.Context(), "savings", 10)
	must(t, err)
	var got []string
	for _, row := range rows {
		line := fmt.Sprintf("%s %s", row.Key, row.Status)
		if row.Parked {
			line += ": " + row.Error[strings.LastIndex(row.Error, "the "):]
		}
		got = append(got, line)
	}
	slices.Sort(got)
	if want := []string{"late parked: the rate is unknown", "postponed postponed", "receiver parked: the account is frozen"}; !slices.Equal(got, want) {
		t.Errorf("got the queue %q, want %q", got, want)
	}

	delayed, err := admin.Delayed(t.Context(), "savings", 10)
	if err != nil || len(delayed) != 1 || delayed[0].Key != "delayed" || !delayed[0].Created.Equal(year2200) || string(delayed[0].Request) != "\x08" {
		t.Errorf("Delayed = %+v, %v, want a deposit of 8 in the year 2200", delayed, err)
	}
}

// fixtureKind returns a kind that sends the Tx.ID of each deposit for the key "receiver" to ids.
func fixtureKind(name string, store entity.Store, ids chan<- string) entity.Kind[savings] {
	const century = 100 * 365 * 24 * time.Hour
	return entity.Kind[savings]{Name: name, Store: store, KeepRequests: century, Handlers: []entity.Handler[savings]{
		entity.Handle(entity.Method[int, int]{Kind: name, Name: "deposit"}, func(_ context.Context, tx *entity.Tx[savings], n int) (int, error) {
			if tx.Key() == "receiver" {
				ids <- tx.ID()
			}
			tx.State.Balance += n
			return tx.State.Balance, nil
		}),
		entity.Alarm(func(s *savings) time.Time { return s.Due }, func(_ context.Context, tx *entity.Tx[savings]) error {
			*tx.State = savings{Balance: tx.State.Balance + 100}
			return nil
		}),
	}}
}

func wantBalances(ctx context.Context, node *membership.Cluster, kind entity.Kind[savings], want map[string]int) error {
	got := make(map[string]int)
	for item, err := range kind.Scan(ctx, node) {
		if err != nil {
			return err
		}
		got[item.Key] = item.State.Balance
	}
	if !maps.Equal(got, want) {
		return fmt.Errorf("kind %s: got the balances %v, want %v", kind.Name, got, want)
	}
	return nil
}

func wantOldFormat(t *testing.T, store entity.Store, want bool) {
	t.Helper()
	if old, err := (entity.StoreAdmin{Store: store}).NeedsUpgrade(t.Context()); old != want || err != nil {
		t.Fatalf("NeedsUpgrade = %t, %v, want %t", old, err, want)
	}
}
