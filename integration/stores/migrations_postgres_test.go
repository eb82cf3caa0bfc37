//go:build postgres && linux

package stores_test

import (
	"database/sql"
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/jackc/pgx/v5"
)

func postgresTarget(t *testing.T, s *server) migrationTarget {
	admin, databases := s.open(t), 0
	return migrationTarget{
		driver:     "pgx",
		migrations: pgstore.Migrations,
		create: func(t *testing.T) (*sql.DB, string) {
			databases++
			name := fmt.Sprint("db", databases)
			execute(t, admin, `CREATE DATABASE `+name)
			return s.open(t, func(c *pgx.ConnConfig) { c.Database = name }), strings.Replace(s.url(), "/postgres?", "/"+name+"?", 1)
		},
		open:    func(t *testing.T, db *sql.DB) fullStore { return openTx(t, db, pgstore.Config{}) },
		migrate: func(db *sql.DB) error { return pgstore.Migrate(t.Context(), db, pgstore.Config{}) },
		catalog: `SELECT concat_ws(' ', table_name, column_name, data_type, is_nullable, column_default)
			FROM information_schema.columns WHERE table_name LIKE 'clusterluck%' UNION ALL
			SELECT pg_get_indexdef(indexrelid) FROM pg_index WHERE indisvalid AND indrelid::regclass::text LIKE 'clusterluck%' ORDER BY 1`,
	}
}

func TestPostgresMigrations(t *testing.T) {
	s := newServer(t)
	m := postgresTarget(t, s)
	checkMigrations(t, m, "empty", "released", "current")
	t.Run("copy", func(t *testing.T) { checkCopyOfStatuses(t, m) })
	t.Run("online", func(t *testing.T) { checkOnlineMigration(t, m, `SELECT 1 FROM pg_locks WHERE NOT granted`) })

	t.Run("files with nothing to do wait for no writer", func(t *testing.T) {
		db, _ := m.create(t)
		m.open(t, db)
		writer, err := db.Begin()
		must(t, err)
		defer writer.Rollback()
		must(t, errorOf(writer.Exec(`LOCK clusterluck_entities, clusterluck_entities_queue, clusterluck_entities_requests IN ROW EXCLUSIVE MODE`)))
		db.SetMaxOpenConns(2)
		execute(t, db, `SET lock_timeout = 1`)
		files, err := m.migrations("")
		must(t, err)
		names, err := fs.Glob(files, "*")
		must(t, wantCount(len(names), 4, err))
		for _, name := range names {
			script, err := fs.ReadFile(files, name)
			must(t, err)
			execute(t, db, string(script))
		}
	})
	t.Run("an interrupted build is repeated", func(t *testing.T) {
		db, _ := m.create(t)
		m.open(t, db)
		want := m.describe(t, db)
		execute(t, db, `DROP INDEX clusterluck_entities_queue_pos`)
		writer, err := db.Begin()
		must(t, err)
		defer writer.Rollback()
		must(t, errorOf(writer.Exec(`LOCK clusterluck_entities_queue IN ROW EXCLUSIVE MODE`)))
		done := make(chan error, 1)
		go func() { done <- m.migrate(db) }()
		waitFor(t, db, `SELECT count(pg_cancel_backend(pid)) > 0 FROM pg_stat_progress_create_index WHERE phase LIKE 'waiting%'`)
		wantError(t, <-done, "0003")
		must(t, writer.Rollback())
		must(t, m.migrate(db))
		if got := m.describe(t, db); got != want {
			t.Errorf("got the schema\n%s\nwant\n%s", got, want)
		}
	})
	t.Run("a restricted role keeps working in another schema", func(t *testing.T) {
		owner := s.open(t)
		execute(t, owner, `CREATE SCHEMA shop`)
		m.createReleased(t, s.open(t, setting("search_path", "shop")))
		execute(t, owner, `CREATE ROLE app; GRANT USAGE ON SCHEMA shop TO app;
			GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA shop TO app`)
		app, c := s.open(t, setting("role", "app")), pgstore.Config{Table: "shop.clusterluck_entities"}
		wantError(t, pgstore.Migrate(t.Context(), app, c), "must be owner")
		must(t, greet.Enqueue(t.Context(), openTx(t, app, c), "before", ""))

		must(t, pgstore.Migrate(t.Context(), pqDefault.open(t, s, s.port), c))
		store := openTx(t, app, c)
		must(t, greet.Enqueue(t.Context(), store, "after", ""))
		wantMessages(t, store, 2)
		execute(t, owner, `GRANT SELECT, INSERT, UPDATE, DELETE ON shop.clusterluck_entities_requests TO app`)
		must(t, pgstore.Migrate(t.Context(), app, c))
	})
}

func TestPostgresStoreAdminReportsAMissingMigration(t *testing.T) {
	db, c := newServer(t).open(t), newTable()
	must(t, greet.Enqueue(t.Context(), openTx(t, db, c), "key", "hello"))
	for _, missing := range []bool{false, true} {
		if missing {
			execute(t, db, `DROP TABLE `+c.Table+`_requests`)
		}
		kinds, err := entity.StoreAdmin{Store: openTx(t, db, c)}.Stats(t.Context())
		if err != nil || len(kinds) != 1 || kinds[0].NoRequestTable != missing {
			t.Errorf("got %+v and error %v, want one kind with NoRequestTable %t", kinds, err, missing)
		}
	}
}

func TestPostgresFixturesOpen(t *testing.T) {
	checkFixtures(t, postgresTarget(t, newServer(t)), "postgres.sql")
}
