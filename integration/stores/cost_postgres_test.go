//go:build postgres && linux

package stores_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
)

// entriesRead returns the number of rows and index entries of a table that f reads. The pool
// must have one connection.
func entriesRead(t *testing.T, db *sql.DB, table string, f func()) int {
	count := func() (n int) {
		execute(t, db, `SELECT pg_stat_force_next_flush()`)
		must(t, db.QueryRow(`SELECT seq_tup_read + (SELECT sum(idx_tup_read) FROM pg_stat_user_indexes i WHERE i.relid = t.relid)
			FROM pg_stat_user_tables t WHERE relname = $1`, table).Scan(&n))
		return n
	}
	before := count()
	f()
	return count() - before
}

func TestPostgresCostDoesNotDependOnOldStatistics(t *testing.T) {
	s := newServer(t)
	eachStore(t, func(t *testing.T, open opener) {
		for _, analyzedAt := range []int{0, 1, 2, 60} {
			db, c := s.open(t), newTable()
			db.SetMaxOpenConns(1)
			store := open(t, db, c)
			grow := func(first, last int) {
				execute(t, db, fmt.Sprintf(`INSERT INTO %s (id, kind, key, version, state)
					SELECT sha256(int8send(i)), 'kind', int8send(i), 1, 'x' FROM generate_series(%d, %d) AS i`, c.Table, first, last))
			}
			execute(t, db, `ALTER TABLE `+c.Table+` SET (autovacuum_enabled = off)`)
			grow(1, analyzedAt)
			execute(t, db, `ANALYZE `+c.Table)
			increment(t, store, 0, 10) // the server caches a plan after five executions
			grow(analyzedAt+1, 20_000)
			if n := entriesRead(t, db, c.Table, func() { increment(t, store, 0, 10) }); n == 0 || n > 200 {
				t.Errorf("analyzed at %d rows: 10 updates read %d rows, want 1 to 200", analyzedAt, n)
			}
		}
	})
}

func TestPostgresLoneCommitsAndBatchedReadsDoNotDependOnOldStatistics(t *testing.T) {
	s := newServer(t)
	for _, analyzedAt := range []int{0, 1, 60} {
		db, c := s.open(t), newTable()
		db.SetMaxOpenConns(1)
		store := openTx(t, db, c)
		grow := func(first, last int) {
			execute(t, db, fmt.Sprintf(`INSERT INTO %s (id, kind, key, version, state)
				SELECT sha256(int8send(i)), 'kind', int8send(i), 1, 'x' FROM generate_series(%d, %d) AS i`, c.Table, first, last))
		}
		var version uint64
		use := func() {
			for range 10 { // the server caches a plan after five executions
				version = commit(t, store, entity.Commit{Key: "key", Old: version})
				must(t, errors.Join(readTogether(t, store, "key", "key", "missing")...))
			}
		}
		execute(t, db, `ALTER TABLE `+c.Table+` SET (autovacuum_enabled = off)`)
		grow(1, analyzedAt)
		execute(t, db, `ANALYZE `+c.Table)
		use()
		grow(analyzedAt+1, 20_000)
		if n := entriesRead(t, db, c.Table, use); n == 0 || n > 200 {
			t.Errorf("analyzed at %d rows: 10 commits and 30 reads read %d rows, want 1 to 200", analyzedAt, n)
		}
	}
}

func TestPostgresLeasesDoNotDependOnOldStatistics(t *testing.T) {
	const backlog, limit = 20_000, 10
	s := newServer(t)
	for _, analyzedAt := range []int{0, 1, 60, backlog} {
		db, c := s.open(t), newTable()
		db.SetMaxOpenConns(1)
		store, queue := openTx(t, db, c), c.Table+"_queue"
		grow := func(first, last int) {
			execute(t, db, fmt.Sprintf(`INSERT INTO %s (id, kind, key, method, body, created, due)
				SELECT md5(i::text), 'kind', 'hot', 'm', '', now(), now() - i * interval '1 ms' FROM generate_series(%d, %d) AS i`, queue, first, last))
		}
		lease := func() {
			rows, _, err := store.Upcoming(t.Context(), entity.QueueQuery{Kinds: []string{"idle", "kind"}, Skip: []string{"other"}, Limit: limit})
			must(t, err)
			var changes []entity.QueueChange
			for _, e := range rows {
				changes = append(changes, entity.QueueChange{ID: e.ID, OldDue: e.Due, Delay: time.Hour, Attempts: 1})
			}
			_, err = store.Reschedule(t.Context(), changes)
			must(t, err)
			_, err = store.Kinds(t.Context())
			must(t, err)
		}
		execute(t, db, `ALTER TABLE `+queue+` SET (autovacuum_enabled = off)`)
		grow(1, analyzedAt)
		execute(t, db, `ANALYZE `+queue)
		for range 10 { // the server caches a plan after five executions
			lease()
		}
		grow(analyzedAt+1, backlog)
		if n := entriesRead(t, db, queue, lease); n == 0 || n > 30*limit {
			t.Errorf("analyzed at %d rows: a lease of %d rows read %d, want at most %d", analyzedAt, limit, n, 30*limit)
		}
	}
}

func TestPostgresClaimPassesLockedRows(t *testing.T) {
	db := newServer(t).open(t)
	store := openTx(t, db, pgstore.Config{})
	for i := range 6 {
		commit(t, store, entity.Commit{Key: fmt.Sprint(i), SetAlarm: true, Alarm: time.Unix(int64(i), 0)})
	}
	tx, err := db.Begin()
	must(t, err)
	defer tx.Rollback()
	must(t, errorOf(tx.Exec(`SELECT FROM clusterluck_entities_queue WHERE key <> '5' FOR UPDATE`)))
	rows, err := store.Claim(t.Context(), "kind", 2)
	must(t, wantCount(len(rows), 1, err))
}

// One statement of an operator locks many rows until its transaction ends. The store must not
// spend its connections on waiting for them.
func TestPostgresLockedRowsDoNotDelayOtherKeys(t *testing.T) {
	const keys = 32
	s := newServer(t)
	admin := s.open(t)
	for _, tt := range []struct {
		name, lock string
		exist      bool // the keys exist before the lock
		waiting    int  // the most writes that may wait for a lock at a time
	}{
		{"states", `UPDATE %s SET version = version`, true, 0},
		{"queue", `DELETE FROM %s_queue`, true, 0},
		{"insertions", `INSERT INTO %s (id, kind, key, version, state)
			SELECT sha256(int8send(4) || ('kind' || i)::bytea), '', '', 1, '' FROM generate_series(0, 7) AS i`, false, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := newTable()
			store := openTx(t, s.open(t), c)
			commits := make([]entity.Commit, keys)
			for i := range commits {
				commits[i] = entity.Commit{Kind: "kind", Key: fmt.Sprint(i), SetAlarm: true, Alarm: year2200}
				if tt.exist {
					commits[i].Old = commit(t, store, commits[i])
				}
			}
			var all sync.WaitGroup
			defer all.Wait() // after the rollback
			tx, err := admin.Begin()
			must(t, err)
			defer tx.Rollback()
			_, err = tx.Exec(fmt.Sprintf(tt.lock, c.Table))
			must(t, err)
			for _, c := range commits {
				all.Go(func() {
					if _, err := store.Commit(t.Context(), c); err != nil {
						t.Error(err)
					}
				})
			}

			const waiting = `SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'`
			waitFor(t, admin, `SELECT (`+waiting+`) > 0`)
			eventually(t, 20*time.Second, func() error {
				for end := time.Now().Add(time.Second); time.Now().Before(end); <-time.After(20 * time.Millisecond) {
					var n int
					if must(t, admin.QueryRow(waiting).Scan(&n)); n > tt.waiting {
						return fmt.Errorf("%d writes wait for a lock, want at most %d", n, tt.waiting)
					}
				}
				return nil
			})
			swap(t, store, 0, "not locked")
		})
	}
}

// REINDEX and CREATE INDEX block all writes to their table.
func TestPostgresLockedQueueDoesNotBlockOtherWrites(t *testing.T) {
	s := newServer(t)
	admin, c := s.open(t), newTable()
	store := openTx(t, s.open(t), c)
	var all sync.WaitGroup
	defer all.Wait() // after the rollback
	tx, err := admin.Begin()
	must(t, err)
	defer tx.Rollback()
	_, err = tx.Exec(`LOCK TABLE ` + c.Table + `_queue IN SHARE MODE`)
	must(t, err)

	// There are more alarms than connections for writes, and each arrives alone.
	for i := range 10 {
		all.Go(func() {
			alarm := entity.Commit{Kind: "kind", Key: fmt.Sprint(i), SetAlarm: true, Alarm: year2200}
			if _, err := store.Commit(t.Context(), alarm); err != nil {
				t.Error(err)
			}
		})
		<-time.After(200 * time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	if _, err := store.Commit(ctx, entity.Commit{Kind: "kind", Key: "no alarm", State: []byte{1}}); err != nil {
		t.Errorf("a write that does not use the queue failed: %v", err)
	}
}

func TestPostgresCostOfCounts(t *testing.T) {
	s := newServer(t)
	for _, analyzed := range []bool{false, true} {
		db, c := s.open(t), newTable()
		db.SetMaxOpenConns(1)
		store, queue := openTx(t, db, c), c.Table+"_queue"
		execute(t, db, `ALTER TABLE `+queue+` SET (autovacuum_enabled = off)`)
		grow := func(first, last int) {
			execute(t, db, fmt.Sprintf(`INSERT INTO %s (id, kind, key, method, body, created, due)
				SELECT lpad(i::text, 32, '0'), 'kind', 'key', 'm', '', at, at
				FROM generate_series(%d, %d) AS i, to_timestamp(i) AS at`, queue, first, last))
			if analyzed {
				execute(t, db, `ANALYZE `+queue)
			}
		}
		checkCostOfCounts(t, store, grow, func(f func()) int { return entriesRead(t, db, queue, f) })
	}
}
