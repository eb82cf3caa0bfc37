//go:build mysql && linux

package stores_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/mysqlstore"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/go-sql-driver/mysql"
)

// These are the kinds of fault that users have reported of other stores and queues on MySQL.
func TestMySQLReportedFaults(t *testing.T) {
	eachMySQL(t, func(t *testing.T, s *mysqlServer) {
		t.Run("similar keys", func(t *testing.T) { checkMySQLSimilarKeys(t, s) })
		t.Run("gap locks", func(t *testing.T) { checkMySQLGapLocks(t, s) })
		t.Run("competing consumers", func(t *testing.T) { checkMySQLConsumers(t, s) })
		t.Run("sort memory", func(t *testing.T) { checkMySQLSortMemory(t, s) })
		t.Run("durability", func(t *testing.T) { checkMySQLDurability(t, s) })
		t.Run("demotion", func(t *testing.T) { checkMySQLDemotion(t, s) }) // leaves the server read-only
	})
}

// checkMySQLSimilarKeys joins documents with a table of the application, which has the default collation.
func checkMySQLSimilarKeys(t *testing.T, s *mysqlServer) {
	db := s.open(t)
	store := mysqlTable(t, db, "similar")
	must(t, store.EnableDocuments(t.Context()))
	for _, key := range []string{"a", "A", "a ", "\u00e1"} {
		commit(t, store, entity.Commit{Key: key, State: []byte{1}, SetDocument: true, Document: []byte(`{}`)})
	}
	execute(t, db, `CREATE TABLE owners (name VARCHAR(32) PRIMARY KEY) CHARACTER SET utf8mb4`)
	execute(t, db, `INSERT INTO owners VALUES ('a')`)
	for _, filter := range []string{`WHERE d.key = 'a'`, `JOIN owners ON d.key = name`} {
		var n int
		err := db.QueryRow(`SELECT COUNT(*) FROM similar_docs d ` + filter).Scan(&n)
		if n != 1 || err != nil {
			t.Errorf("%s: got %d documents and error %v, want 1", filter, n, err)
		}
	}
}

// checkMySQLGapLocks enqueues before any host has run, when one gap spans the whole table of states.
func checkMySQLGapLocks(t *testing.T, s *mysqlServer) {
	ctx, db := t.Context(), s.open(t)
	store := mysqlTable(t, db, "gaps")
	tx, err := db.Begin()
	must(t, err)
	defer tx.Rollback()
	must(t, greet.Enqueue(ctx, store.In(tx), "key", "hello"))
	commit(t, store, entity.Commit{Key: "key", State: []byte{1}, SetAlarm: true, Alarm: time.Now()})
	must(t, tx.Commit())

	// A sender notices a seal even if its transaction holds its only connection.
	narrow := s.open(t)
	narrow.SetMaxOpenConns(1)
	sender := mysqlTable(t, narrow, "gaps")
	must(t, errorOf(entity.CopyStore(ctx, entity.CopyConfig{From: store, To: storetest.NewMemory()})))
	tx, err = narrow.Begin()
	must(t, err)
	defer tx.Rollback()
	wantError(t, greet.Enqueue(ctx, sender.In(tx), "key", "late"), "sealed")
}

// checkMySQLConsumers enqueues, claims and deletes in a small queue. No deadlock may reach a caller.
func checkMySQLConsumers(t *testing.T, s *mysqlServer) {
	const workers, rounds = 4, 20
	ctx, db := t.Context(), s.open(t)
	round := func(store *mysqlstore.Store) error {
		if err := greet.Enqueue(ctx, store.In(db), rand.Text(), "hello"); err != nil {
			return err
		}
		messages, err := store.Claim(ctx, greet.Kind, workers)
		for _, m := range messages {
			_, err := store.Commit(ctx, entity.Commit{Kind: m.Kind, Key: m.Key, State: []byte{1}, Consume: []string{m.ID}})
			if err != nil && !errors.Is(err, entity.ErrConflict) { // the claim may have expired
				return err
			}
		}
		return err
	}
	var stores []*mysqlstore.Store
	for range workers {
		stores = append(stores, mysqlTable(t, db, "busy"))
	}
	var running sync.WaitGroup
	for _, store := range stores {
		running.Go(func() {
			for range rounds {
				if err := round(store); err != nil {
					t.Error(err)
				}
			}
		})
	}
	running.Wait()
	var n int
	err := db.QueryRow(`SELECT (SELECT COUNT(*) FROM busy) + (SELECT COUNT(*) FROM busy_queue)`).Scan(&n)
	must(t, wantCount(n, workers*rounds, err))
}

// checkMySQLSortMemory lists rows that are each larger than the buffer in which the server sorts.
func checkMySQLSortMemory(t *testing.T, s *mysqlServer) {
	const rows = 3
	ctx := t.Context()
	store := mysqlTable(t, s.open(t, withVariable("sort_buffer_size", "32768")), "wide")
	must(t, store.EnableDocuments(ctx))
	large := fmt.Appendf(nil, `"%0500000d"`, 0)
	for i := range rows {
		commit(t, store, entity.Commit{Key: fmt.Sprint(i), State: large, SetDocument: true, Document: large})
		must(t, greet.Enqueue(ctx, store, "key", string(large)))
	}
	states, _, err := store.Scan(ctx, "kind", "", rows)
	must(t, wantCount(len(states), rows, err))
	documents, _, err := store.ScanDocuments(ctx, "kind", "", rows)
	must(t, wantCount(len(documents), rows, err))
	pending, err := store.Pending(ctx, greet.Kind, rows)
	must(t, wantCount(len(pending), rows, err))
	claimed, err := store.Claim(ctx, greet.Kind, rows)
	must(t, wantCount(len(claimed), rows, err))
}

func withVariable(name, value string) func(*mysql.Config) {
	return func(c *mysql.Config) { c.Params = map[string]string{name: value} }
}

// checkMySQLDurability covers the dangers that the usual variables do not show.
func checkMySQLDurability(t *testing.T, s *mysqlServer) {
	admin := s.open(t)
	open := func(adjust ...func(*mysql.Config)) error {
		return errorOf(mysqlstore.New(t.Context(), s.open(t, adjust...), mysqlstore.Config{Table: "lossy"}))
	}
	must(t, open())
	if !s.mariaDB {
		wantError(t, open(withVariable("sql_log_bin", "0")), "sql_log_bin is OFF")
		execute(t, admin, `ALTER INSTANCE DISABLE INNODB REDO_LOG`)
		err := open()
		execute(t, admin, `ALTER INSTANCE ENABLE INNODB REDO_LOG`)
		wantError(t, err, "Innodb_redo_log_enabled is OFF")
	}
	// In this mode, SHOW CREATE TABLE omits the engine.
	execute(t, admin, `ALTER TABLE lossy_queue ENGINE = MyISAM`)
	wantError(t, open(withVariable("sql_mode", "ANSI")), "ENGINE is MyISAM")
}

// checkMySQLDemotion makes the server read-only in both ways. Some managed replicas use only the second.
func checkMySQLDemotion(t *testing.T, s *mysqlServer) {
	ctx, db := t.Context(), s.open(t)
	store := mysqlTable(t, db, "former")
	must(t, store.EnableDocuments(ctx))
	swap(t, store, 0, "state")
	wantNoReads := func(setting string) {
		for name, err := range readErrors(ctx, store) {
			if err == nil {
				t.Errorf("%s has read from a server with %s", name, setting)
				continue
			}
			wantError(t, err, "read_only")
		}
		if _, err := store.Swap(ctx, "kind", "key", 1, []byte("lost")); outcomeOf(err) != "failed" {
			t.Errorf("got error %v from a write with %s, want ErrStore", err, setting)
		}
		source, err := mysqlstore.New(ctx, db, mysqlstore.Config{Table: "former", AllowReadOnly: true})
		must(t, err)
		wantUnsealedCopy(t, source)
	}
	execute(t, db, `SET GLOBAL read_only = 1`)
	wantNoReads("read_only")

	execute(t, db, `SHUTDOWN`) // a read-only server cannot recover from a crash
	<-s.process.Done()
	must(t, s.start("--innodb-read-only"))
	wantNoReads("innodb_read_only")
	_, err := mysqlstore.New(ctx, db, mysqlstore.Config{Table: "former"})
	wantError(t, err, "innodb_read_only")
}

// readErrors returns the errors of the methods whose results would be stale on a replica.
func readErrors(ctx context.Context, store *mysqlstore.Store) map[string]error {
	errs := make(map[string]error)
	_, errs["Fetch"] = store.Fetch(ctx, "kind", "key")
	_, _, errs["Scan"] = store.Scan(ctx, "kind", "", 1)
	_, _, errs["ScanDocuments"] = store.ScanDocuments(ctx, "kind", "", 1)
	_, _, errs["ReadRecords"] = store.ReadRecords(ctx, "")
	_, _, errs["ReadQueue"] = store.ReadQueue(ctx, "")
	_, _, errs["Upcoming"] = store.Upcoming(ctx, entity.QueueQuery{})
	_, errs["Kinds"] = store.Kinds(ctx)
	_, errs["Drop"] = store.Drop(ctx, "00")
	_, errs["DropMessages"] = store.DropMessages(ctx, "kind", "key")
	return errs
}
