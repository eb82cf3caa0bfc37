//go:build postgres && linux

package stores_test

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
)

// meteredPostgres returns a new database, and a function that counts the pages which its argument reads.
func meteredPostgres(t *testing.T) (*sql.DB, func(func()) int) {
	s := newServer(t)
	s.crash()
	must(t, s.start("-c", "shared_preload_libraries=pg_stat_statements", "-c", "autovacuum=off"))
	db := s.open(t)
	db.SetMaxOpenConns(1) // a new connection reads the catalog
	execute(t, db, `CREATE EXTENSION pg_stat_statements`)
	return db, func(f func()) (pages int) {
		execute(t, db, `SELECT pg_stat_statements_reset()`)
		f()
		must(t, db.QueryRow(`SELECT coalesce(sum(shared_blks_hit + shared_blks_read), 0) FROM pg_stat_statements`).Scan(&pages))
		return pages
	}
}

func TestPostgresPagesBesideABacklog(t *testing.T) {
	for statistics, analyze := range map[string]string{"of another kind": "", "fresh": "ANALYZE clusterluck_entities_queue"} {
		t.Run(statistics, func(t *testing.T) {
			db, pagesRead := meteredPostgres(t)
			store := openTx(t, db, pgstore.Config{})
			fillPostgres(t, db, 300)
			execute(t, db, `ANALYZE clusterluck_entities_queue`)
			checkPagesBesideBacklog(t, store, db, fmt.Sprintf(`INSERT INTO clusterluck_entities_queue (id, kind, key, method, body, created, due, pos)
				SELECT lpad(to_hex(i), 32, '0'), kind, key, method, body, created, due + i * interval '1 microsecond', pos
				FROM clusterluck_entities_queue, generate_series(1, %d) AS i WHERE kind = 'job'; %s`, hotRows, analyze), pagesRead)
		})
	}
}

func TestPostgresPagesBesideUnrelatedRows(t *testing.T) {
	db, pagesRead := meteredPostgres(t)
	store := openTx(t, db, pgstore.Config{})
	execute(t, db, `ANALYZE`)
	execute(t, db, fmt.Sprintf(`INSERT INTO clusterluck_entities (id, kind, key, version, state)
		SELECT sha256(int8send(i)), 'other', int8send(i), 1, 'x' FROM generate_series(1, %d) AS i`, unrelatedRows()))
	fillPostgres(t, db, unrelatedRows())
	for _, statistics := range []string{"stale", "fresh"} {
		t.Run(statistics, func(t *testing.T) {
			checkPages(t, store, pagesRead)

			// A page of a large kind must not read the whole kind either.
			scan := func() {
				page, _, err := store.Scan(t.Context(), "other", "", 10)
				must(t, wantCount(len(page), 10, err))
			}
			if pages := pagesRead(scan); pages > maxPages {
				t.Errorf("10 keys of a large kind read %d pages, want at most %d", pages, maxPages)
			}
		})
		execute(t, db, `VACUUM ANALYZE`)
	}
}

// A table of an earlier release has no index on kinds.
func TestPostgresStartsWithoutTheIndexOnKinds(t *testing.T) {
	db := newServer(t).open(t)
	long := strings.Repeat("k", 64) // the kinds share their entries' prefix
	var rows entity.Rows
	for i := range 10_000 {
		rows.Records = append(rows.Records, entity.StoredRecord{
			Kind: fmt.Sprint(long, i%2), Key: fmt.Sprint(i), State: []byte{1}, Version: 1,
		})
	}
	var log strings.Builder
	c := pgstore.Config{Logger: slog.New(slog.NewJSONHandler(&log, nil))}
	must(t, openTx(t, db, c).WriteRows(t.Context(), rows))
	execute(t, db, `DROP INDEX clusterluck_entities_substr_id_idx`)

	writer, err := db.Begin()
	must(t, err)
	defer writer.Rollback()
	_, err = writer.Exec(`LOCK TABLE clusterluck_entities IN ROW EXCLUSIVE MODE`)
	must(t, err)
	store := openTx(t, db, c)
	must(t, writer.Rollback())
	var warning struct{ Statement string }
	must(t, json.Unmarshal([]byte(log.String()), &warning)) // fails unless there is exactly one line

	wantWholeKind := func() {
		t.Helper()
		keys := make(map[string]bool)
		for cursor, more := "", true; more; more = cursor != "" {
			var page []entity.Entry
			page, cursor, err = store.Scan(t.Context(), long+"1", cursor, 3000)
			must(t, err)
			for _, e := range page {
				keys[e.Key] = true
			}
		}
		must(t, wantCount(len(keys), 5000, nil))
	}
	wantWholeKind()
	for _, statement := range []string{warning.Statement, manualBlock(t, "sql", "CREATE INDEX CONCURRENTLY ON")} {
		execute(t, db, statement)
		wantWholeKind()
		log.Reset()
		openTx(t, db, c)
		if log.Len() > 0 {
			t.Errorf("after %s, NewTx logged %s", statement, &log)
		}
		execute(t, db, `DROP INDEX clusterluck_entities_substr_id_idx`)
	}
}
