package stores_test

import (
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
	"modernc.org/sqlite"
)

// unrelatedRows returns the number of states of the kind "other", and that of the future alarms of the kind
// "kind", beside which checkPages runs.
func unrelatedRows() int { return testenv.Size(30_000, 200_000, 200_000) }

// maxPages allows for a few descents of each index, and is far below the size of any index.
const maxPages = 100

// checkPages bounds the pages that each routine operation reads, as pagesRead counts them.
func checkPages(t *testing.T, store fullStore, pagesRead func(func()) int) {
	const year = 365 * 24 * time.Hour
	ctx, editor := t.Context(), store.(entity.QueueEditor)
	var version uint64
	var serial int
	id := func() string { return fmt.Sprintf("%032x", serial) }
	write := func(c entity.Commit) error {
		c.Key, c.Old, c.State = "key", version, []byte{1}
		version = commit(t, store, c)
		return nil
	}
	send := func() error {
		serial++
		return write(entity.Commit{Send: []entity.Message{{ID: id(), Kind: "kind", Key: "key", Method: "m"}}})
	}
	upcoming := func(q entity.QueueQuery, want int) error {
		q.Kinds, q.Limit = []string{"kind"}, 10_000
		rows, _, err := store.Upcoming(ctx, q)
		return wantCount(len(rows), want, err)
	}
	steps := []struct {
		name string
		run  func() error
	}{
		{"send", send},
		{"fetch", func() error { return errorOf(store.Fetch(ctx, "kind", "key")) }},
		{"fetch a version", func() error { return errorOf(store.FetchVersion(ctx, "kind", "key")) }},
		{"read a pause", func() error { return errorOf(store.Fetch(ctx, "$store", "paused/kind")) }},
		{"scan", func() error {
			page, next, err := store.Scan(ctx, "kind", "", 1000)
			return wantCount(len(page)+len(next), 1, err)
		}},
		{"poll", func() error { return upcoming(entity.QueueQuery{Within: time.Minute, Skip: []string{"busy"}}, 1) }},
		{"park", func() error {
			rows, err := store.Reschedule(ctx, []entity.QueueChange{{ID: id(), Delay: 250 * year, Attempts: 1}})
			return wantCount(len(rows), 1, err)
		}},
		{"claim", func() error { return errorOf(store.Claim(ctx, "kind", 100)) }},
		{"count parked rows", func() error {
			return upcoming(entity.QueueQuery{From: time.Now().Add(200 * year), Within: 251 * year}, 1)
		}},
		{"backlog", func() error { return errorOf(store.Backlog(ctx, "kind")) }},
		{"list kinds", func() error { return errorOf(store.Kinds(ctx)) }},
		{"list the queue", func() error {
			rows, err := store.Pending(ctx, "kind", 100)
			return wantCount(len(rows), 1, err)
		}},
		{"find a row", func() error { return errorOf(editor.Has(ctx, "kind", id())) }},
		{"retry failed rows", func() error {
			n, err := editor.RetryFailed(ctx, "kind")
			return wantCount(n, 1, err)
		}},
		{"retry", func() error { return errorOf(editor.Retry(ctx, id())) }},
		{"consume", func() error { return write(entity.Commit{Consume: []string{id()}}) }},
		{"set an alarm", func() error { return write(entity.Commit{SetAlarm: true, Alarm: year2200}) }},
		{"clear an alarm", func() error { return write(entity.Commit{SetAlarm: true}) }},
		{"send again", send},
		{"drop messages", func() error {
			n, err := editor.DropMessages(ctx, "kind", "key")
			return wantCount(n, 1, err)
		}},
		{"drop", func() error { return errorOf(editor.Drop(ctx, id())) }},
	}
	r, err := store.Fetch(ctx, "kind", "key")
	must(t, err)
	version = r.Version

	// The early rounds fill the caches of the catalog, and let the server choose generic plans.
	for range 6 {
		for _, step := range steps {
			if err := step.run(); err != nil {
				t.Fatalf("%s: %v", step.name, err)
			}
		}
	}
	for _, step := range steps {
		pages := pagesRead(func() { must(t, step.run()) })
		t.Logf("%s: %d pages", step.name, pages)
		if pages == 0 || pages > maxPages {
			t.Errorf("%s read %d pages, want 1 to %d", step.name, pages, maxPages)
		}
	}
}

func errorOf[T any](_ T, err error) error { return err }

func wantCount(got, want int, err error) error {
	if err == nil && got != want {
		return fmt.Errorf("got %d rows, want %d", got, want)
	}
	return err
}

func TestSQLitePagesBesideUnrelatedRows(t *testing.T) {
	store, db := openSQLite(t, newFile(t))
	numbers := fmt.Sprintf(`WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d) `, unrelatedRows())
	execute(t, db, numbers+`INSERT INTO clusterluck_entities (kind, key, version, state)
		SELECT CAST('other' AS BLOB), CAST(i AS BLOB), 1, x'01' FROM n`)
	execute(t, db, numbers+fmt.Sprintf(`INSERT INTO clusterluck_entities_queue (id, kind, key, method, body, created, due)
		SELECT printf('%%064x', i), CAST('kind' AS BLOB), CAST(i AS BLOB), x'', x'', %[1]d + i, %[1]d + i FROM n`,
		time.Now().AddDate(1, 0, 0).UnixMicro()))
	checkPages(t, store, sqlitePages(t, db))
}

// sqlitePages returns a function that counts the pages which its argument reads.
func sqlitePages(t *testing.T, db *sql.DB) func(func()) int {
	db.SetMaxOpenConns(1) // the counters belong to a connection
	takeCount := func() (pages int) {
		conn, err := db.Conn(t.Context())
		must(t, err)
		defer conn.Close()
		for _, counter := range []sqlite.DBStatusOp{sqlite.DBStatusCacheHit, sqlite.DBStatusCacheMiss} {
			must(t, conn.Raw(func(c any) error {
				n, _, err := c.(sqlite.DBStatus).Status(counter, true)
				pages += n
				return err
			}))
		}
		return pages
	}
	return func(f func()) int {
		takeCount()
		f()
		return takeCount()
	}
}
