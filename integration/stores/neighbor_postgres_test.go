//go:build postgres && linux

package stores_test

import (
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/pgdialect"
	"gorm.io/driver/postgres"
)

func TestPostgresNeighbor(t *testing.T) {
	s := newServer(t)
	ctx, admin := t.Context(), s.open(t)
	wantUnavailable(t, errorOf(pgstore.NewEnqueuer(ctx, admin, pgstore.Config{})))
	store := openTx(t, admin, pgstore.Config{})

	t.Run("sender", func(t *testing.T) {
		execute(t, admin, `CREATE ROLE sender; GRANT SELECT ON clusterluck_entities TO sender`)
		db := s.open(t, setting("role", "sender"))
		wantError(t, errorOf(pgstore.NewEnqueuer(ctx, db, pgstore.Config{})), "permission denied")
		execute(t, admin, `GRANT INSERT ON clusterluck_entities_queue TO sender`)
		sender, err := pgstore.NewEnqueuer(ctx, db, pgstore.Config{})
		must(t, err)
		checkLibraries(t, store, sender, bun.NewDB(db, pgdialect.New()), postgres.New(postgres.Config{Conn: db}))
		checkBulkStatements(t, sender, admin, 2)
	})
	t.Run("the guide's grants cover a purge", func(t *testing.T) {
		execute(t, admin, `CREATE ROLE app;`+manualBlock(t, "sql", "GRANT"))
		host := openTx(t, s.open(t, setting("role", "app")), pgstore.Config{})
		commit(t, host, entity.Commit{Key: "deleted"})
		purged, _, err := host.Purge(ctx, "kind", "", time.Microsecond)
		must(t, wantCount(purged, 1, err))
	})
	t.Run("broken schema", func(t *testing.T) {
		// The store replaces a function that blames every fault on the document.
		must(t, store.EnableDocuments(ctx))
		execute(t, admin, `CREATE OR REPLACE FUNCTION clusterluck_entities_docs_v1(written bytea, changes bytea) RETURNS boolean
			LANGUAGE plpgsql AS $$ BEGIN RAISE 'rejected' USING ERRCODE = 'P0D0C'; END $$`)
		must(t, store.EnableDocuments(ctx))
		trigger := func(table, body string) string {
			return `DROP FUNCTION IF EXISTS broken CASCADE;
				CREATE FUNCTION broken() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN ` + body + ` END $$;
				CREATE TRIGGER broken BEFORE INSERT ON ` + table + ` FOR EACH ROW EXECUTE FUNCTION broken()`
		}
		checkBrokenSchema(t, store, admin,
			trigger("clusterluck_entities", `RAISE 'no' USING ERRCODE = 'U0001';`),
			trigger("clusterluck_entities_docs", `INSERT INTO missing VALUES (1);`),
			trigger("clusterluck_entities_docs", ``), // lacks its RETURN
			`DROP FUNCTION broken CASCADE; CREATE PUBLICATION filtered FOR TABLE clusterluck_entities_docs WHERE (kind = 'kind')`,
			`ALTER TABLE clusterluck_entities_docs RENAME TO old_docs`)
	})
}
