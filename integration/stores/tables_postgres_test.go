//go:build postgres && linux

package stores_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/jackc/pgx/v5"
)

func TestPostgresBesideApplicationTables(t *testing.T) {
	s := newServer(t)
	db := s.open(t)
	store := openTx(t, db, pgstore.Config{})
	checkEnqueueInTransactions(t, store, db)
	checkRejectedDocuments(t, store, db, `CREATE UNIQUE INDEX ON clusterluck_entities_docs ((doc->>'name'));
		CREATE TABLE names (name text PRIMARY KEY, parent text REFERENCES names DEFERRABLE INITIALLY DEFERRED);
		CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			IF new.doc->>'name' = 'refused' THEN RAISE 'no' USING ERRCODE = 'U0001'; END IF;
			INSERT INTO names SELECT new.key, 'missing' WHERE new.doc->>'name' = 'dangling';
			RETURN new;
		END $$;
		CREATE TRIGGER refuse AFTER INSERT ON clusterluck_entities_docs FOR EACH ROW EXECUTE FUNCTION refuse()`)
	checkCopyOfDocuments(t, openTx(t, db, pgstore.Config{Table: "destination"}))

	t.Run("native pgx", func(t *testing.T) {
		ctx := t.Context()
		store := openTx(t, db, pgstore.Config{Table: "native"})
		conn, err := pgx.Connect(ctx, s.url())
		must(t, err)
		defer conn.Close(ctx)
		wantError(t, greet.Enqueue(ctx, store.InTx(pgstore.Pgx(conn)), "key", ""), "got a *pgx.Conn")
		for want, end := range []func(pgx.Tx, context.Context) error{pgx.Tx.Rollback, pgx.Tx.Commit} {
			tx, err := conn.Begin(ctx)
			must(t, err)
			must(t, greet.Enqueue(ctx, store.InTx(pgstore.Pgx(tx)), "key", "hello"))
			must(t, end(tx, ctx))
			wantMessages(t, store, want)
		}
	})
	t.Run("locks delay only the commits that need them", func(t *testing.T) {
		tx, err := db.Begin()
		must(t, err)
		_, err = tx.Exec(`LOCK TABLE clusterluck_entities_docs, clusterluck_entities_queue IN SHARE MODE`)
		must(t, err)
		errs := make([]error, 12)
		var blocked, free sync.WaitGroup
		for i := range errs {
			c, group := entity.Commit{Kind: "kind", Key: fmt.Sprint("locked", i)}, &blocked
			switch i % 3 {
			case 0:
				c.SetDocument = true
			case 1:
				c.Send = []entity.Message{{ID: fmt.Sprintf("%032x", i), Method: "m", Due: time.Now().Add(time.Hour)}}
			default:
				group = &free
			}
			group.Go(func() { _, errs[i] = store.Commit(t.Context(), c) })
		}
		free.Wait()
		must(t, tx.Rollback())
		blocked.Wait()
		must(t, errors.Join(errs...))
	})
	t.Run("restricted role", func(t *testing.T) {
		execute(t, db, `DROP TABLE clusterluck_entities_docs; CREATE ROLE app; REVOKE CREATE ON SCHEMA public FROM PUBLIC;
			GRANT SELECT, INSERT, UPDATE, DELETE ON clusterluck_entities, clusterluck_entities_queue TO app`)
		store := openTx(t, s.open(t, setting("role", "app")), pgstore.Config{})
		wantError(t, store.EnableDocuments(t.Context()), "documents.sql")
		schema, err := os.ReadFile("../../membership/entity/pgstore/documents.sql")
		must(t, err)
		execute(t, db, string(schema))
		wantError(t, store.EnableDocuments(t.Context()), "permission denied")
		execute(t, db, `GRANT SELECT, INSERT, UPDATE, DELETE ON clusterluck_entities_docs TO app`)
		must(t, store.EnableDocuments(t.Context()))
	})
}

func TestPostgresDocumentQueryReadsFewPages(t *testing.T) {
	db := newServer(t).open(t)
	must(t, openTx(t, db, pgstore.Config{}).EnableDocuments(t.Context()))
	documents := testenv.Size(50_000, 200_000, 1_000_000)
	execute(t, db, fmt.Sprintf(`INSERT INTO clusterluck_entities_docs (id, kind, key, doc)
		SELECT sha256(int8send(i)), 'order', i, jsonb_build_object('Status', CASE i %% 500 WHEN 0 THEN 'open' ELSE 'paid' END)
		FROM generate_series(1, %d) AS i;
		CREATE INDEX ON clusterluck_entities_docs ((doc->>'Status'), key) WHERE kind = 'order'; ANALYZE`, documents))
	var text []byte
	must(t, db.QueryRow(`EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON)
		SELECT key, doc FROM clusterluck_entities_docs WHERE kind = 'order' AND doc->>'Status' = 'open' ORDER BY key LIMIT 50`).Scan(&text))
	var plans [1]struct {
		Plan struct {
			Rows float64 `json:"Actual Rows"`
			Hit  int     `json:"Shared Hit Blocks"`
			Read int     `json:"Shared Read Blocks"`
		}
	}
	must(t, json.Unmarshal(text, &plans))
	p := plans[0].Plan
	t.Logf("%v of %d documents: %d pages", p.Rows, documents, p.Hit+p.Read)
	if p.Rows != 50 || p.Hit+p.Read >= 500 {
		t.Error("want 50 documents from fewer than 500 pages")
	}
}
