//go:build postgres && linux

package stores_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
)

func TestPostgresSchema(t *testing.T) {
	s := newServer(t)
	db := s.open(t)
	t.Run("the release's rows and statements survive", func(t *testing.T) {
		// The statements of commit 2bd4d34, prepared before the table changes, as in a running host.
		old := s.open(t)
		old.SetMaxOpenConns(1)
		execute(t, old, `CREATE TABLE released (id bytea PRIMARY KEY, kind bytea NOT NULL, key bytea NOT NULL, version bigint NOT NULL, state bytea NOT NULL);
			PREPARE load AS SELECT pg_is_in_recovery(), state, coalesce(version, 0) FROM (SELECT 1) AS one LEFT JOIN released AS entities ON id = $1;
			PREPARE ins AS INSERT INTO released (id, state, kind, key, version) VALUES ($1, $2, $3, $4, 1) ON CONFLICT (id) DO NOTHING;
			PREPARE upd AS UPDATE released SET state = $2, version = version + 1 WHERE id = $1 AND version = $3;
			EXECUTE ins(sha256(int8send(4) || 'kindkey'), 'old', 'kind', 'key')`)
		store := openTx(t, db, pgstore.Config{Table: "released"})
		wantState(t, store, "old", 1)
		commit(t, store, entity.Commit{Key: "key", Old: 1, State: []byte("new"), Meta: []byte("meta")})
		var standby bool
		var state string
		var version int
		must(t, old.QueryRow(`EXECUTE load(sha256(int8send(4) || 'kindkey'))`).Scan(&standby, &state, &version))
		execute(t, old, fmt.Sprintf(`EXECUTE upd(sha256(int8send(4) || 'kindkey'), '%s, old', %d);
			EXECUTE ins(sha256(int8send(4) || 'kindother'), 'old', 'kind', 'other')`, state, version))
		swap(t, openPlain(t, db, pgstore.Config{Table: "released"}), 3, "new, old, plain")
		if r, err := store.Fetch(t.Context(), "kind", "key"); err != nil || state != "new" || string(r.Meta) != "meta" || r.Version != 4 {
			t.Errorf("the release loaded %q; then Fetch = %+v, %v", state, r, err)
		}
	})
	t.Run("restricted role", func(t *testing.T) {
		execute(t, db, `CREATE ROLE app; REVOKE CREATE ON SCHEMA public FROM PUBLIC`)
		ddl, err := os.ReadFile("../../membership/entity/pgstore/schema.sql")
		must(t, err)
		execute(t, db, string(ddl))
		app, grant := s.open(t, setting("role", "app")), manualBlock(t, "sql", "GRANT")
		for _, missing := range []string{
			"SELECT ON clusterluck_entities", "INSERT ON clusterluck_entities", "UPDATE ON clusterluck_entities", "SELECT ON clusterluck_entities_queue",
			"INSERT ON clusterluck_entities_queue", "UPDATE ON clusterluck_entities_queue", "DELETE ON clusterluck_entities_queue",
		} {
			execute(t, db, grant+"REVOKE "+missing+" FROM app")
			_, err := pgstore.NewTx(t.Context(), app, pgstore.Config{})
			wantError(t, err, "permission denied")
			if _, err = pgstore.OpenStates(t.Context(), app, pgstore.Config{}); (err == nil) != strings.HasSuffix(missing, "queue") {
				t.Errorf("without %s: got error %v from OpenStates", missing, err)
			}
		}
		execute(t, db, grant)
		checkMaintenance(t, openTx(t, app, pgstore.Config{}), db, `deleted - interval '8 days'`,
			`DELETE FROM clusterluck_entities WHERE state = '' AND deleted < now() - interval '7 days'`)
		execute(t, db, manualBlock(t, "sql", "SELECT encode(kind"))

		for _, table := range []string{"requests", "queue"} {
			execute(t, db, `ALTER TABLE clusterluck_entities_`+table+` SET UNLOGGED`)
			_, err = pgstore.NewTx(t.Context(), app, pgstore.Config{})
			wantError(t, err, table+" is unlogged")
		}
	})
	t.Run("the commit function is revised if the role may do so", func(t *testing.T) {
		dump, err := os.ReadFile("testdata/format1/postgres.sql")
		must(t, err)
		s := newServer(t)
		execute(t, s.open(t), string(dump))
		owner := s.open(t)
		execute(t, owner, `CREATE ROLE app; GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO app`)
		for i, db := range []*sql.DB{s.open(t, setting("role", "app")), owner} {
			commit(t, openTx(t, db, pgstore.Config{}), entity.Commit{Key: fmt.Sprint(i)})
			wantJobRecord(t, openTx(t, db, pgstore.Config{}), db != owner)
			var revised bool
			must(t, owner.QueryRow(`SELECT prosrc LIKE '%Revision%' FROM pg_proc WHERE proname = 'clusterluck_entities_commit_v1'`).Scan(&revised))
			if revised != (db == owner) {
				t.Errorf("as the owner: %v; revised: %v", db == owner, revised)
			}
		}
		must(t, pgstore.Migrate(t.Context(), owner, pgstore.Config{}))
		var function string
		must(t, owner.QueryRow(`SELECT pg_get_functiondef('clusterluck_entities_commit_v1'::regproc)`).Scan(&function))
		execute(t, owner, strings.Replace(function, "-- Revision ", "-- Revision 2, not ", 1))
		for _, db := range []*sql.DB{s.open(t, setting("role", "app")), owner} {
			var log strings.Builder
			openTx(t, db, pgstore.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
			if strings.Contains(log.String(), "commit function is outdated") == (db == owner) {
				t.Errorf("as the owner: %v; got the log %q", db == owner, &log)
			}
		}
		wantJobRecord(t, openTx(t, owner, pgstore.Config{}), false)
	})
	t.Run("names", func(t *testing.T) {
		execute(t, db, `CREATE SCHEMA "Odd ""one"""; CREATE SCHEMA app`)
		odd := s.open(t, setting("search_path", `"Odd ""one"""`))
		for i, table := range []string{"select", "app.select", "public.select", "data", strings.Repeat("a", 53)} {
			store := openTx(t, odd, pgstore.Config{Table: table})
			commit(t, store, entity.Commit{Key: "key", SetAlarm: true, Alarm: time.Unix(int64(i), 0)})
			if rows, err := store.Claim(t.Context(), "kind", 9); err != nil || len(rows) != 1 || rows[0].Created.Unix() != int64(i) {
				t.Errorf("table %s: Claim = %v, %v, want its own alarm", table, rows, err)
			}
		}
	})
	t.Run("a busy table is not blocked for long", func(t *testing.T) {
		plain, extended := newTable(), newTable()
		openPlain(t, db, plain)
		openTx(t, db, extended)
		tx, err := db.Begin()
		must(t, err)
		defer tx.Rollback()
		_, err = tx.Exec(`SELECT FROM ` + plain.Table + `, ` + extended.Table)
		must(t, err)
		_, err = pgstore.NewTx(t.Context(), db, plain)
		wantError(t, err, "lock timeout")
		openTx(t, db, extended) // needs no lock
	})
}

// The dump has the schema too, so this also runs any migration of the tables and functions.
func TestFormat1PostgresOpens(t *testing.T) {
	dump, err := os.ReadFile("testdata/format1/postgres.sql")
	must(t, err)
	s := newServer(t)
	execute(t, s.open(t), string(dump)) // on its own pool, because a dump changes its session's settings
	db := s.open(t)
	checkFormat1(t, openTx(t, db, pgstore.Config{}))
	var due time.Time
	must(t, db.QueryRow(`SELECT due FROM clusterluck_entities_queue`).Scan(&due))
	if !due.Equal(year2200) {
		t.Errorf("the remaining alarm is due at %v, want %v", due, year2200)
	}
}

// fillPostgres adds n alarms that are due in a year.
func fillPostgres(t testing.TB, db *sql.DB, n int) {
	execute(t, db, fmt.Sprintf(`INSERT INTO clusterluck_entities_queue (id, kind, key, method, body, created, due)
		SELECT lpad(to_hex(i), 64, '0'), 'kind', int8send(i), '', '', at, at
		FROM generate_series(1, %d) AS i, LATERAL (SELECT now() + interval '1 year' + i * interval '1 s') AS a (at)`, n))
}

// The cost is counted in pages, on a connection whose plans date from an empty, analyzed queue.
func TestPostgresIdleCostDoesNotGrow(t *testing.T) {
	db := newServer(t).open(t)
	db.SetMaxOpenConns(1)
	store := openTx(t, db, pgstore.Config{})
	execute(t, db, `ALTER TABLE clusterluck_entities_queue SET (autovacuum_enabled = off)`)
	execute(t, db, `VACUUM ANALYZE`)
	id := fmt.Sprintf("%032x", 1)
	var version uint64
	for range 10 {
		version = commit(t, store, entity.Commit{Key: "key", Old: version, Send: []entity.Message{{ID: id, Kind: "kind", Key: "key", Method: "m"}}})
		version = commit(t, store, entity.Commit{Key: "key", Old: version, Consume: []string{id}, SetAlarm: true})
		poll(t, store)
	}
	n := testenv.Size(50_000, 1_000_000, 1_000_000)
	fillPostgres(t, db, n)
	for _, when := range []string{"stale", "fresh"} {
		for name, call := range map[string]string{
			"claim": `claim_v1('kind', 100)`, "count": `count_v1('kind', true, 10000)`,
			"commit": `commit_v1('', '{}', '{}', '{}', '{}', NULL, '[{"n": 1, "id": "0"}]', NULL, '[{"n": 1, "id": "0"}]')`,
		} {
			var text []byte
			for range 2 { // the first call may plan
				must(t, db.QueryRow(`EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) SELECT * FROM clusterluck_entities_`+call).Scan(&text))
			}
			var plans []struct {
				Plan struct {
					Hit  int `json:"Shared Hit Blocks"`
					Read int `json:"Shared Read Blocks"`
				}
			}
			must(t, json.Unmarshal(text, &plans))
			pages := plans[0].Plan.Hit + plans[0].Plan.Read
			t.Logf("%s with %d alarms and %s statistics: %d pages", name, n, when, pages)
			if pages == 0 || pages > 20 { // a few descents of an index
				t.Errorf("%s read %d pages, want 1 to 20", name, pages)
			}
		}
		execute(t, db, `ANALYZE`)
	}
}

func BenchmarkPostgresIdlePoll(b *testing.B) {
	benchmarkIdlePoll(b, func(b *testing.B, alarms int) entity.TxStore {
		db := newServer(b).open(b)
		store := openTx(b, db, pgstore.Config{})
		fillPostgres(b, db, alarms)
		return store
	})
}

func TestPostgresRestore(t *testing.T) {
	source := newServer(t)
	for name, target := range map[string]*server{"in place": source, "to a new server": newServer(t)} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			run := func(s *server, prefix string) {
				runScript(t, dir, manualBlock(t, "sh", prefix), "DATABASE_URL="+s.url(), "PATH="+s.bin+":"+os.Getenv("PATH"))
			}
			db := source.open(t)
			store := openTx(t, db, pgstore.Config{})
			execute(t, db, `TRUNCATE clusterluck_entities, clusterluck_entities_queue`)
			checkRestore(t, store, func() { run(source, "pg_dump") }, func() fullStore {
				run(target, "pg_restore")
				db := target.open(t)
				execute(t, db, manualBlock(t, "sql", "UPDATE clusterluck_entities SET version = greatest"))
				return openTx(t, db, pgstore.Config{})
			})
		})
	}
}

// A function keeps the search_path of its creation when its schema gets another name.
func TestPostgresRestoredSchemaUsesItsOwnTables(t *testing.T) {
	dump, err := os.ReadFile("testdata/format1/postgres.sql")
	must(t, err)
	s := newServer(t)
	db := s.open(t)
	// Clearing an alarm always uses the commit function.
	write := func(store entity.TxStore, key string) error {
		return errorOf(store.Commit(t.Context(), entity.Commit{Kind: "kind", Key: key, State: []byte{1}, SetAlarm: true}))
	}
	wantOnlyIn := func(store, live entity.TxStore, key string) {
		t.Helper()
		must(t, write(store, key))
		own, err := store.Fetch(t.Context(), "kind", key)
		must(t, err)
		other, err := live.Fetch(t.Context(), "kind", key)
		if err != nil || own.Version == 0 || other.Version != 0 {
			t.Errorf("%s: the key has version %d in its own table, and %d, %v in the live one", key, own.Version, other.Version, err)
		}
	}
	const staging = "staging.clusterluck_entities"

	// A release has created the schema.
	execute(t, s.open(t), string(dump))
	execute(t, db, `ALTER SCHEMA public RENAME TO staging; CREATE SCHEMA public`)
	live := openTx(t, db, pgstore.Config{})
	execute(t, db, `CREATE ROLE app; GRANT USAGE ON SCHEMA public, staging TO app; GRANT ALL ON ALL TABLES IN SCHEMA public, staging TO app`)
	app := s.open(t, setting("role", "app"))
	_, err = pgstore.NewTx(t.Context(), app, pgstore.Config{Table: staging})
	wantError(t, err, "another schema")
	_, repair, _ := strings.Cut(err.Error(), "run: ")
	execute(t, db, repair)
	store := openTx(t, app, pgstore.Config{Table: staging})
	wantOnlyIn(store, live, "after the operator's repair")

	// A restore replaces the functions while the store is open.
	for _, function := range []string{"commit", "claim", "count"} {
		execute(t, db, `ALTER FUNCTION `+staging+`_`+function+`_v1 SET search_path = public`)
	}
	wantError(t, write(store, "during a restore"), "another schema")
	owner := openTx(t, db, pgstore.Config{Table: staging})
	wantOnlyIn(owner, live, "after the owner's start")

	// An operator has run schema.sql with a longer path that leads to the right tables.
	execute(t, db, `ALTER FUNCTION `+staging+`_commit_v1 SET search_path = "$user", staging, public`)
	wantOnlyIn(openTx(t, app, pgstore.Config{Table: staging}), live, "with a longer path")
}

func TestPostgresEscapedBytesWorkOrAreRefused(t *testing.T) {
	s := newServer(t)
	execute(t, s.open(t), `ALTER DATABASE postgres SET bytea_output = escape`)
	for _, c := range []client{pgxDefault, pgxExec, pgxSimple, pqDefault, pqBinary} {
		store, err := pgstore.NewTx(t.Context(), c.open(t, s, s.port), newTable())
		if c == pgxExec || c == pgxSimple {
			wantError(t, err, "bytea_output is escape")
			continue
		}
		must(t, err)
		swap(t, store, 0, "\x00\\\xff")
		wantState(t, store, "\x00\\\xff", 1)
	}
}

// wantJobRecord runs a job without a state, and checks whether that leaves a record.
func wantJobRecord(t *testing.T, store *pgstore.TxStore, want bool) {
	t.Helper()
	run := entity.Method[int, int]{Kind: "job", Name: "run"}
	handler := entity.Handle(run, func(context.Context, *entity.Tx[struct{}], int) (int, error) { return 0, nil })
	node := startLoggedNode(t, os.DevNull)
	host, err := entity.Start(t.Context(), node, entity.Kind[struct{}]{Name: run.Kind, Store: store, Handlers: []entity.Handler[struct{}]{handler}})
	must(t, err)
	defer host.Close()

	key := fmt.Sprint(want)
	must(t, run.Enqueue(t.Context(), store, key, 1))
	eventually(t, time.Minute, func() error {
		backlog, err := store.Backlog(t.Context(), run.Kind)
		if backlog.Messages > 0 {
			return errors.New("the job is still queued")
		}
		return err
	})
	stored, err := store.FetchVersion(t.Context(), run.Kind, key)
	if err != nil || (stored > 0) != want {
		t.Errorf("a job left version %d, with error %v; want a record: %v", stored, err, want)
	}
}
