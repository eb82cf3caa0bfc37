package pgstore

import (
	"cmp"
	"context"
	"database/sql"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

//go:embed migrations
var migrationFiles embed.FS

// Migrations returns the numbered SQL files that create and upgrade the tables, for goose, golang-migrate
// or psql. Each file accepts a database that already has its objects. None has a step down, because earlier
// releases work on the migrated tables.
//
// The argument is the store's Config.Table without its schema, which the tool's search_path selects.
func Migrations(table string) (fs.FS, error) {
	if err := (Config{Table: table}).validate(maxTxName); err != nil {
		return nil, fmt.Errorf("pgstore: %w", err)
	}
	if strings.Contains(table, ".") {
		return nil, fmt.Errorf("pgstore: invalid table %q: omit the schema, and put it in the search_path of the migration tool", table)
	}
	return sqlbase.Migrations(migrationFiles, cmp.Or(table, defaultTable)), nil
}

// Migrate applies the [Migrations] that the tables of c lack, while hosts keep using them. The hosts notice
// within a minute. Several processes may call Migrate at the same time. Unless nothing is missing, it needs
// two connections, and a role that owns the tables.
//
// It blocks the queue for less than a second at a time, and fails if a transaction holds that table for
// about a minute. Building the index waits for the database's open transactions, until ctx ends. After any
// error the store still works, and another call resumes the work.
func Migrate(ctx context.Context, db *sql.DB, c Config) error {
	s, err := NewTx(ctx, db, c)
	if err != nil {
		return err
	}
	if s.schema.Current() == (sqlbase.Schema{Status: true, Index: true, Requests: true}) {
		return nil
	}
	if err := s.migrate(ctx, db); err != nil {
		return startError(fmt.Errorf("migrate table %s: %w", s.table, err))
	}
	return nil
}

// migrate applies the migrations in order. It is safe to call again after an error.
func (s *TxStore) migrate(ctx context.Context, db *sql.DB) error {
	if db.Stats().MaxOpenConnections == 1 { // the lock occupies one connection
		return errors.New("the sql.DB allows 1 open connection, want at least 2")
	}
	lock, err := lockMigrations(ctx, db)
	if err != nil {
		return fmt.Errorf("wait for other migrations: %w", err)
	}
	defer lock.Rollback() // releases the lock

	has, err := s.detect(ctx)
	if err != nil {
		return err
	}
	t := s.table

	// NewTx has created the tables of the first migration, but running it again also replaces an outdated commit
	// function. NewTx keeps that function without an error if the server refuses to replace it. Here that is an error.
	if has.OldFunction {
		if err := t.runScript(ctx, db, t.migration(sqlbase.TablesFile)); err != nil {
			return fmt.Errorf("%s: %w", sqlbase.TablesFile, err)
		}
	}

	// StatusFile and RequestsFile do nothing if their objects exist, so they run unconditionally. buildIndex starts by
	// dropping the index, so it must not run if the index is valid.
	if err := t.runScript(ctx, db, t.migration(sqlbase.StatusFile)); err != nil {
		return fmt.Errorf("%s: %w", sqlbase.StatusFile, err)
	}
	if !has.Index {
		if err := t.buildIndex(ctx, db); err != nil {
			return fmt.Errorf("%s: %w", sqlbase.IndexFile, err)
		}
	}
	if err := t.runScript(ctx, db, t.migration(sqlbase.RequestsFile)); err != nil {
		return fmt.Errorf("%s: %w", sqlbase.RequestsFile, err)
	}
	return nil
}

// lockMigrations returns a transaction whose advisory lock excludes other calls of Migrate. A lock of the session would
// not work behind a connection pooler.
//
// It polls instead of blocking on the lock. A blocked statement holds a snapshot, and the lock's holder may be building
// an index, which waits for all older snapshots. The two would deadlock.
func lockMigrations(ctx context.Context, db *sql.DB) (*sql.Tx, error) {
	for {
		// At a stricter level, the transaction would keep its first snapshot until it ends.
		tx, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
		if err != nil {
			return nil, err
		}
		// The lock's key is "clustmig" in ASCII.
		var locked bool
		err = tx.QueryRowContext(ctx, `SELECT pg_try_advisory_xact_lock(x'636c7573746d6967'::bigint)`).Scan(&locked)
		if locked {
			// The transaction stays idle during the whole migration, so the server must not end it for idleness. The
			// statement also releases the snapshot of the query above, for which the build of the index would wait.
			_, err = tx.ExecContext(ctx, `SET LOCAL idle_in_transaction_session_timeout = 0`)
			if err == nil {
				return tx, nil
			}
		}

		// Another process holds the lock, or a statement has failed.
		tx.Rollback()
		if err != nil {
			return nil, err
		}
		if err := sqlbase.Sleep(ctx, 200*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

// buildIndex builds the index on positions, in place of the invalid one that a failed build leaves.
func (t table) buildIndex(ctx context.Context, db *sql.DB) error {
	if _, err := db.ExecContext(ctx, `DROP INDEX CONCURRENTLY IF EXISTS `+t.quoted("_queue_pos")); err != nil {
		return err
	}
	// The statement cannot share a transaction with a change of the search_path.
	_, err := db.ExecContext(ctx, strings.Replace(t.migration(sqlbase.IndexFile), quote(t.name+"_queue"), t.quoted("_queue"), 1))
	return err
}

// migration returns the text of a file for t, without the annotations for goose.
func (t table) migration(file string) string {
	var text strings.Builder
	for line := range strings.Lines(sqlbase.Migration(migrationFiles, file, t.name)) {
		if !strings.HasPrefix(line, "-- +goose") {
			text.WriteString(line)
		}
	}
	return text.String()
}

// wholeSchema returns all migrations as a script that can run in a transaction. It is the body of schema.sql.
func (t table) wholeSchema() string {
	_, index, _ := strings.Cut(t.migration(sqlbase.IndexFile), "CREATE INDEX CONCURRENTLY ")
	index = `-- Building this index would block writes, so a queue that has rows needs ` + sqlbase.IndexFile + ` instead.
DO $$
BEGIN
	IF NOT EXISTS (SELECT FROM ` + quote(t.name+"_queue") + `) THEN
		CREATE INDEX ` + index + `	END IF;
END $$;
`
	return strings.Join([]string{t.migration(sqlbase.TablesFile), t.migration(sqlbase.StatusFile), index, t.migration(sqlbase.RequestsFile)}, "\n")
}

// runScript runs statements in the schema of t, in one transaction.
func (t table) runScript(ctx context.Context, db *sql.DB, script string) error {
	return alter(ctx, db, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, `SET LOCAL search_path = `+quote(t.schema)+`;`+script)
		return err
	})
}

// detect reads the catalog, which needs no lock on the tables.
func (s *TxStore) detect(ctx context.Context) (sqlbase.Schema, error) {
	const query = `SELECT
		EXISTS (SELECT FROM pg_attribute WHERE attrelid = to_regclass($1) AND attname = 'pos'),
		EXISTS (SELECT FROM pg_index WHERE indrelid = to_regclass($1) AND indexrelid = to_regclass($2) AND indisvalid),
		coalesce(has_table_privilege(to_regclass($3), 'SELECT'), false),
		NOT EXISTS (SELECT FROM pg_proc WHERE oid = to_regproc($4) AND ` + revision + ` >= $5)`
	return sqlbase.QueryOne(ctx, s.pool, func(rows *sql.Rows, has *sqlbase.Schema) error {
		return rows.Scan(&has.Status, &has.Index, &has.Requests, &has.OldFunction)
	}, query, s.table.quoted("_queue"), s.table.quoted("_queue_pos"), s.table.quoted("_requests"), s.table.quoted("_commit_v1"), commitRevision)
}
