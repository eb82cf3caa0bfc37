package stores_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// An sqlStore shares its database with the application. The checks in this file need the default table.
type sqlStore interface {
	entity.DocumentStore
	entity.TxEnqueuer
	In(entity.Execer) entity.Enqueuer
}

var greet = entity.Method[string, struct{}]{Kind: "kind", Name: "greet"}

func TestSQLiteBesideApplicationTables(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	t.Parallel()
	store, db := openSQLite(t, newFile(t)+"?_pragma=foreign_keys(1)")
	checkEnqueueInTransactions(t, store, db)
	checkRejectedDocuments(t, store, db,
		`CREATE UNIQUE INDEX by_name ON clusterluck_entities_docs (doc->>'name')`,
		`CREATE TABLE names (name TEXT PRIMARY KEY, parent TEXT REFERENCES names DEFERRABLE INITIALLY DEFERRED)`,
		`CREATE TRIGGER refuse AFTER INSERT ON clusterluck_entities_docs BEGIN
			SELECT RAISE(ROLLBACK, 'no') WHERE new.doc->>'name' = 'refused';
			INSERT INTO names SELECT new.key, 'missing' WHERE new.doc->>'name' = 'dangling';
		END`)
	checkBrokenSchema(t, store, db, `DROP TABLE names`, `DROP TABLE clusterluck_entities_docs`)
	destination, _ := openSQLite(t, newFile(t))
	checkCopyOfDocuments(t, destination)
}

func wantMessages(t *testing.T, s entity.TxStore, want int) {
	t.Helper()
	b, err := s.Backlog(t.Context(), "kind")
	must(t, wantCount(b.Messages, want, err))
}

func checkEnqueueInTransactions(t *testing.T, s sqlStore, db *sql.DB) {
	ctx := t.Context()
	for want, end := range []func(*sql.Tx) error{(*sql.Tx).Rollback, (*sql.Tx).Commit} {
		tx, err := db.Begin()
		must(t, err)
		wantError(t, greet.Enqueue(ctx, s.In(tx), "", "hello"), "invalid key")
		must(t, greet.Enqueue(ctx, s.InTx(tx), "'; --\x00\xff", "hello"))
		wantMessages(t, s, 0)
		must(t, end(tx))
		wantMessages(t, s, want)
		wantError(t, greet.Enqueue(ctx, s.In(tx), "key", "late"), sql.ErrTxDone.Error())
	}
	wantError(t, greet.Enqueue(ctx, s.In(nil), "key", ""), "nil transaction")
	wantError(t, greet.Enqueue(ctx, s.InTx((*sql.Tx)(nil)), "key", ""), "nil transaction")
	wantError(t, greet.Enqueue(ctx, s.InTx(db), "key", ""), "want a transaction")

	// No host would deliver a message from the source of a copy.
	_, err := entity.CopyStore(ctx, entity.CopyConfig{From: s, To: storetest.NewMemory()})
	must(t, err)
	wantError(t, greet.Enqueue(ctx, s.In(db), "key", ""), "sealed")
	wantError(t, greet.EnqueueMany(ctx, s, greetings(3)), "sealed")
	must(t, entity.UnsealStore(ctx, s))
	must(t, greet.Enqueue(ctx, s.In(db), "key", ""))
	wantMessages(t, s, 2)
}

func greetings(n int) (items []entity.EnqueueItem[string]) {
	for i := range n {
		items = append(items, entity.EnqueueItem[string]{Key: fmt.Sprint(i), Request: "hello"})
	}
	return items
}

// checkBrokenSchema runs statements, after each of which no key can write a document.
func checkBrokenSchema(t *testing.T, s entity.TxStore, db *sql.DB, statements ...string) {
	for _, statement := range statements {
		execute(t, db, statement)
		_, err := s.Commit(t.Context(), entity.Commit{Kind: "kind", Key: "broken", State: []byte{1}, SetDocument: true, Document: []byte(`{}`)})
		if !errors.Is(err, entity.ErrStore) || errors.Is(err, entity.ErrDocument) {
			t.Errorf("after %s: got error %v, want only ErrStore", statement, err)
		}
	}
}

// checkRejectedDocuments runs statements after which names are unique, and "refused" and "dangling" fail.
func checkRejectedDocuments(t *testing.T, s sqlStore, db *sql.DB, statements ...string) {
	const count = `SELECT count(*) FROM clusterluck_entities_docs d WHERE d.kind = 'kind' AND d.key LIKE 'key%'`
	var stored int
	if db.QueryRow(count).Scan(&stored) == nil {
		t.Error("the table of documents exists, although nothing has asked for it")
	}
	must(t, s.EnableDocuments(t.Context()))
	for _, statement := range statements {
		execute(t, db, statement)
	}
	create := func(key, name string) error {
		doc := fmt.Appendf(nil, `{"name": %q}`, name)
		_, err := s.Commit(t.Context(), entity.Commit{Kind: "kind", Key: key, State: doc, SetDocument: true, Document: doc})
		return err
	}
	must(t, create("first", "taken"))
	bad := map[int]string{10: "taken", 20: "refused", 30: "dangling"}
	const keys = 40
	var writers sync.WaitGroup
	for i := range keys {
		writers.Go(func() {
			key := fmt.Sprint("key", i)
			name, want := key, error(nil)
			if bad[i] != "" {
				name, want = bad[i], entity.ErrDocument
			}
			if err := create(key, name); !errors.Is(err, want) || errors.Is(err, entity.ErrStore) {
				t.Errorf("name %s: got error %v, want %v", name, err, want)
			}
			if r, err := s.Fetch(t.Context(), "kind", key); err != nil || (r.Version > 0) != (want == nil) {
				t.Errorf("name %s: got version %d and error %v", name, r.Version, err)
			}
		})
	}
	writers.Wait()
	err := db.QueryRow(count).Scan(&stored)
	must(t, wantCount(stored, keys-len(bad), err))
}

// checkCopyOfDocuments copies a document that databases respell to an empty store.
func checkCopyOfDocuments(t *testing.T, to entity.DocumentStore) {
	from := storetest.NewMemory()
	doc := `{"zz":[-0,1e21,0.10,0.9999999999999999,10.699999332427979,1234567890123456789],"a":"\u003c\u0000"}`
	commit(t, from, entity.Commit{Key: "key", State: []byte{1}, SetDocument: true, Document: []byte(doc)})
	_, err := entity.CopyStore(t.Context(), entity.CopyConfig{From: from, To: struct{ entity.BulkStore }{storetest.NewMemory()}})
	wantError(t, err, "not a DocumentStore")
	_, err = entity.CopyStore(t.Context(), entity.CopyConfig{From: from, To: to})
	must(t, err)
	page, _, err := to.ScanDocuments(context.Background(), "kind", "", 10)
	must(t, wantCount(len(page), 1, err))
}
