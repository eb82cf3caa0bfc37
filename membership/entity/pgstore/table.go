package pgstore

import (
	"cmp"
	"context"
	"database/sql"
	_ "embed"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

const (
	defaultTable = "clusterluck_entities"

	// The server truncates names at maxName bytes. NewTx adds suffixes of up to 10.
	maxName   = 63
	maxTxName = 53
)

var tableName = regexp.MustCompile(`^([a-z_][a-z0-9_]{0,62}\.)?([a-z_][a-z0-9_]{0,62})$`)

// schemaSQL starts with the statement that creates the table of New.
//
//go:embed schema.sql
var schemaSQL string

// A table is the name of a store's table, with the schema in which it was found.
type table struct{ schema, name string }

func (t table) String() string { return t.schema + "." + t.name }

// quoted returns the qualified name of the table, or of the object that has a suffix after that name.
func (t table) quoted(suffix string) string { return quote(t.schema) + "." + quote(t.name+suffix) }

func quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// openTable validates c and the server's settings, and finds or creates the table.
func openTable(ctx context.Context, db *sql.DB, c Config, maxLen int) (table, error) {
	name := cmp.Or(c.Table, defaultTable)
	parts := tableName.FindStringSubmatch(name)
	switch {
	case parts == nil:
		return table{}, fmt.Errorf("invalid Config.Table %q: want name or schema.name, "+
			"each of 1 to 63 lowercase letters, digits and underscores, not starting with a digit", name)
	case len(parts[2]) > maxLen:
		return table{}, fmt.Errorf("invalid Config.Table %q: the name exceeds the limit of %d characters", name, maxLen)
	case c.MaxConns < 0 || c.MaxConns == 1:
		return table{}, fmt.Errorf("invalid Config.MaxConns: got %d, want at least 2", c.MaxConns)
	case db == nil:
		return table{}, errors.New("nil database")
	}
	if err := checkServer(ctx, db); err != nil {
		return table{}, fmt.Errorf("check server: %w", err)
	}
	t := table{name: parts[2]}
	quoted := `"` + strings.ReplaceAll(name, ".", `"."`) + `"` // it may be a keyword
	find := func() error {
		return db.QueryRowContext(ctx, `SELECT nspname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
			WHERE c.oid = to_regclass($1)`, quoted).Scan(&t.schema)
	}
	// CREATE TABLE IF NOT EXISTS needs the CREATE privilege even if the table exists.
	err := find()
	if errors.Is(err, sql.ErrNoRows) {
		create, _, _ := strings.Cut(schemaSQL[strings.Index(schemaSQL, "CREATE TABLE"):], ";")
		if err := alter(ctx, db, func(tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, strings.Replace(create, quote(defaultTable), quoted, 1))
			return err
		}); err != nil {
			return table{}, fmt.Errorf("create table %s: %w", name, err)
		}
		err = find()
	}
	if err == nil {
		_, err = db.ExecContext(ctx, `SELECT id, kind, key, version, state FROM `+t.quoted("")+` LIMIT 0`)
	}
	if err == nil {
		err = checkLogged(ctx, db, t.quoted(""))
	}
	if err != nil {
		return table{}, fmt.Errorf("check table %s: %w", name, err)
	}
	return t, nil
}

func checkServer(ctx context.Context, db *sql.DB) error {
	const query = `SELECT pg_is_in_recovery(), current_setting('fsync'), current_setting('synchronous_commit'),
		current_setting('synchronous_standby_names')`
	var standby bool
	var fsync, commit, standbys string
	switch err := db.QueryRowContext(ctx, query).Scan(&standby, &fsync, &commit, &standbys); {
	case err != nil:
		return err
	case standby:
		return errStandby
	case fsync == "off":
		return errors.New("fsync is off, so a crash could lose acknowledged updates")
	case commit == "off":
		return errors.New("synchronous_commit is off, so a crash could lose acknowledged updates")
	case commit == "local" && standbys != "":
		return errors.New("synchronous_commit is local, so a failover to a synchronous standby could lose acknowledged updates")
	}
	return nil
}

// checkLogged fails if a crash would empty the table or one of its partitions.
func checkLogged(ctx context.Context, db *sql.DB, quoted string) error {
	const query = `WITH RECURSIVE tree (id) AS (
			SELECT to_regclass($1)::oid UNION SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = id
		) SELECT relname FROM pg_class c JOIN tree ON c.oid = id WHERE relpersistence <> 'p'`
	var name string
	switch err := db.QueryRowContext(ctx, query, quoted).Scan(&name); {
	case errors.Is(err, sql.ErrNoRows):
		return nil
	case err != nil:
		return err
	}
	return fmt.Errorf("table %s is unlogged or temporary, so a crash would empty it", name)
}

// extend runs schema.sql, unless everything that it creates exists.
func (t table) extend(ctx context.Context, db *sql.DB) error {
	const query = `SELECT
		(SELECT count(*) FROM pg_attribute WHERE attrelid = to_regclass($1) AND attname IN ('meta', 'deleted')) +
		(SELECT count(*) FROM (SELECT relnamespace, relname FROM pg_class UNION SELECT pronamespace, proname FROM pg_proc) AS o (ns, name)
			JOIN pg_namespace n ON n.oid = ns
			WHERE nspname::text = $2 AND name::text IN ($3 || '_queue', $3 || '_queue_due', $3 || '_queue_age',
				$3 || '_commit_v1', $3 || '_claim_v1', $3 || '_count_v1')) = 8`
	var complete bool
	if err := db.QueryRowContext(ctx, query, t.quoted(""), t.schema, t.name).Scan(&complete); err != nil || complete {
		return err
	}
	return alter(ctx, db, func(tx *sql.Tx) error {
		// Another process may have finished meanwhile, and be using the table.
		if err := tx.QueryRowContext(ctx, query, t.quoted(""), t.schema, t.name).Scan(&complete); err != nil || complete {
			return err
		}
		// While ALTER TABLE waits for its lock, it blocks every other user of the table.
		_, err := tx.ExecContext(ctx, `SET LOCAL lock_timeout = '2s'; SET LOCAL search_path = `+quote(t.schema)+`;`+
			strings.ReplaceAll(schemaSQL, defaultTable, t.name))
		return err
	})
}

// alter runs f in a transaction that excludes the schema changes of other stores, because even
// CREATE IF NOT EXISTS fails if it races with itself.
func alter(ctx context.Context, db *sql.DB, f func(*sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	if err != nil {
		return err
	}
	defer tx.Rollback()
	// The lock's key is "clustluk" in ASCII.
	if _, err := tx.ExecContext(ctx, `SELECT pg_advisory_xact_lock(x'636c7573746c756b'::bigint)`); err != nil {
		return err
	}
	if err := f(tx); err != nil {
		return err
	}
	return tx.Commit()
}
