package pgstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

const (
	defaultTable = sqlbase.DefaultTable

	// The server truncates names at maxName bytes. NewTx adds suffixes of up to 10.
	maxName   = 63
	maxTxName = 53
)

var errNoTable = errors.New("it does not exist")

var tableName = regexp.MustCompile(`^([a-z_][a-z0-9_]{0,62}\.)?([a-z_][a-z0-9_]{0,62})$`)

// A table is the name of a store's table, with the schema in which it was found.
type table struct{ schema, name string }

func (t table) String() string { return t.schema + "." + t.name }

// quoted returns the qualified name of the table, or of the object that has a suffix after that name.
func (t table) quoted(suffix string) string { return quote(t.schema) + "." + quote(t.name+suffix) }

func quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// literal returns text as a string constant.
func literal(text string) string { return `'` + strings.ReplaceAll(text, `'`, `''`) + `'` }

// validate checks c for a constructor that allows table names of up to maxLen characters.
func (c Config) validate(maxLen int) error {
	name := cmp.Or(c.Table, defaultTable)
	parts := tableName.FindStringSubmatch(name)
	switch {
	case parts == nil:
		return fmt.Errorf("invalid Config.Table %q: want name or schema.name, "+
			"each of 1 to 63 lowercase letters, digits and underscores, not starting with a digit", name)
	case len(parts[2]) > maxLen:
		return fmt.Errorf("invalid Config.Table %q: the name exceeds the limit of %d characters", name, maxLen)
	}
	return sqlbase.CheckConnections(c.MaxConns, c.ConnectTimeout)
}

// openOrCreateTable is like openTable, but creates a missing table.
func openOrCreateTable(ctx context.Context, p *sqlbase.DB, locks *lockWatch, name string) (table, error) {
	// CREATE TABLE IF NOT EXISTS needs the CREATE privilege even if the table exists.
	t, err := openTable(ctx, p, locks, name)
	if !errors.Is(err, errNoTable) {
		return t, err
	}
	if err := createTable(ctx, p, quoteParts(name)); err != nil {
		return table{}, fmt.Errorf("create table %s: %w", name, err)
	}
	return openTable(ctx, p, locks, name)
}

// openTable finds and checks the table that has a valid name.
func openTable(ctx context.Context, p *sqlbase.DB, locks *lockWatch, name string) (table, error) {
	t, err := findTable(ctx, p, name)
	if errors.Is(err, sql.ErrNoRows) {
		err = errNoTable
	}
	if err == nil {
		locks.table.Store(&t)
		_, err = p.Exec(ctx, `SELECT id, kind, key, version, state FROM `+t.quoted("")+` LIMIT 0`)
	}
	if err == nil {
		err = checkLogged(ctx, p, t.quoted(""))
	}
	if err != nil {
		return table{}, fmt.Errorf("check table %s: %w", name, err)
	}
	return t, nil
}

// findTable resolves a valid name, or returns sql.ErrNoRows.
func findTable(ctx context.Context, p *sqlbase.DB, name string) (table, error) {
	const query = `SELECT nspname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE c.oid = to_regclass($1)`
	schema, err := sqlbase.QueryOne(ctx, p, sqlbase.ScanValue[string], query, quoteParts(name))
	return table{schema: schema, name: tableName.FindStringSubmatch(name)[2]}, err
}

// quoteParts quotes each part of a valid name, which may be a keyword.
func quoteParts(name string) string { return `"` + strings.ReplaceAll(name, ".", `"."`) + `"` }

// createTable creates the table of states with its index, unless another process has just done so.
func createTable(ctx context.Context, p *sqlbase.DB, quoted string) error {
	tables := sqlbase.Migration(migrationFiles, sqlbase.TablesFile, defaultTable)
	create, _, _ := strings.Cut(tables[strings.Index(tables, "CREATE TABLE"):], ";")
	return alter(ctx, p.SQL, func(tx *sql.Tx) error {
		// Unlike to_regclass, this statement does not rely on a cache that predates the lock.
		if _, err := tx.ExecContext(ctx, strings.Replace(create, quote(defaultTable), quoted, 1)); err != nil {
			return err
		}
		var indexed bool
		if err := tx.QueryRowContext(ctx, hasKindIndex, quoted).Scan(&indexed); err != nil || indexed {
			return err
		}
		_, err := tx.ExecContext(ctx, `CREATE INDEX ON `+quoted+` `+kindIndex)
		return err
	})
}

// checkBytes fails if the driver cannot read the server's format of byte strings.
func checkBytes(ctx context.Context, p *sqlbase.DB) error {
	const sent = "\x00\\\xff"
	got, err := sqlbase.QueryOne(ctx, p, sqlbase.ScanValue[[]byte], `SELECT $1::bytea`, []byte(sent))
	if err == nil && string(got) == sent {
		return nil
	}
	format, showErr := sqlbase.QueryOne(ctx, p, sqlbase.ScanValue[string], `SELECT current_setting('bytea_output')`)
	if showErr == nil && format != "hex" && ctx.Err() == nil && (err == nil || !unusable(err)) {
		return fmt.Errorf("bytea_output is %s, which the driver cannot read; use ALTER ROLE to set it to hex", format)
	}
	return cmp.Or(err, fmt.Errorf("got the bytes %q, want %q", got, sent))
}

// checkServer fails if the server's settings could lose an acknowledged update.
func checkServer(ctx context.Context, p *sqlbase.DB, c Config) error {
	const query = `SELECT pg_is_in_recovery(), current_setting('fsync'), current_setting('synchronous_commit'),
		current_setting('synchronous_standby_names')`
	_, err := sqlbase.QueryOne(ctx, p, func(rows *sql.Rows, _ *struct{}) error {
		var standby bool
		var fsync, commit, standbys string
		switch err := rows.Scan(&standby, &fsync, &commit, &standbys); {
		case err != nil:
			return err
		case standby:
			return errStandby
		case fsync == "off" && !c.AllowFsyncOff:
			return errors.New("fsync is off, so a crash could lose acknowledged updates; " +
				"set Config.AllowFsyncOff if the server makes commits durable by other means")
		case commit == "off":
			return errors.New("synchronous_commit is off, so a crash could lose acknowledged updates")
		case commit == "local" && standbys != "":
			return errors.New("synchronous_commit is local, so a failover to a synchronous standby could lose acknowledged updates")
		}
		return nil
	}, query)
	return err
}

// checkLogged fails if a crash would empty the table or one of its partitions.
func checkLogged(ctx context.Context, p *sqlbase.DB, quoted string) error {
	const query = `WITH RECURSIVE tree (id) AS (
			SELECT to_regclass($1)::oid UNION SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = id
		) SELECT relname FROM pg_class c JOIN tree ON c.oid = id WHERE relpersistence <> 'p'`
	name, err := sqlbase.QueryOne(ctx, p, sqlbase.ScanValue[string], query, quoted)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return nil
	case err != nil:
		return err
	}
	return fmt.Errorf("table %s is unlogged or temporary, so a crash would empty it", name)
}

// extend gives a table of states the columns, queue and functions that a [TxStore] needs, unless they all exist. They
// come from the first migration, sqlbase.TablesFile. If there is no queue yet, extend runs the later migrations too,
// which are cheap on an empty queue.
func (t table) extend(ctx context.Context, p *sqlbase.DB) error {
	// The query reports whether all eight objects exist: two columns, the queue, its two indexes, and three functions.
	const query = `SELECT
		(SELECT count(*) FROM pg_attribute WHERE attrelid = to_regclass($1) AND attname IN ('meta', 'deleted')) +
		(SELECT count(*) FROM (SELECT relnamespace, relname FROM pg_class UNION SELECT pronamespace, proname FROM pg_proc) AS o (ns, name)
			JOIN pg_namespace n ON n.oid = ns
			WHERE nspname::text = $2 AND name::text IN ($3 || '_queue', $3 || '_queue_due', $3 || '_queue_age',
				$3 || '_commit_v1', $3 || '_claim_v1', $3 || '_count_v1')) = 8`
	complete, err := sqlbase.QueryOne(ctx, p, sqlbase.ScanValue[bool], query, t.quoted(""), t.schema, t.name)
	if err != nil || complete {
		return err
	}

	return alter(ctx, p.SQL, func(tx *sql.Tx) error {
		// Check again under the lock that alter holds. Another process may have extended the table meanwhile, and be
		// using it.
		if err := tx.QueryRowContext(ctx, query, t.quoted(""), t.schema, t.name).Scan(&complete); err != nil || complete {
			return err
		}

		var hasQueue bool
		err := tx.QueryRowContext(ctx, `SELECT EXISTS (SELECT FROM pg_tables WHERE schemaname::text = $1 AND tablename::text = $2)`,
			t.schema, t.name+"_queue").Scan(&hasQueue)
		if err != nil {
			return err
		}
		script := t.wholeSchema()
		if hasQueue {
			script = t.migration(sqlbase.TablesFile)
		}
		// While ALTER TABLE waits for its lock, it blocks every other user of the table, so limit that wait.
		_, err = tx.ExecContext(ctx, `SET LOCAL lock_timeout = '2s'; SET LOCAL search_path = `+quote(t.schema)+`;`+script)
		return err
	})
}

// The revisions of the functions that this package installs.
const (
	commitRevision    = 3
	documentsRevision = 2
)

// revision is the revision of a row of pg_proc. The first had no comment.
const revision = `coalesce(substring(prosrc FROM '-- Revision ([0-9]+)')::int, 1)`

// revise replaces an earlier revision of a function with the first one in a script. That needs no lock
// on the tables. The earlier revisions are only less efficient, so a role that does not own one keeps using it.
func (t table) revise(ctx context.Context, p *sqlbase.DB, function string, latest int, script string) error {
	const query = `SELECT ` + revision + ` < $3 AND pg_has_role(proowner, 'USAGE') AND has_schema_privilege(n.oid, 'CREATE')
		FROM pg_proc JOIN pg_namespace n ON n.oid = pronamespace WHERE nspname::text = $1 AND proname::text = $2`
	outdated, err := sqlbase.QueryOne(ctx, p, sqlbase.ScanValue[bool], query, t.schema, t.name+function, latest)
	if err != nil || !outdated {
		return err
	}
	const end = "END $$;"
	create, _, _ := strings.Cut(script[strings.Index(script, "CREATE OR REPLACE FUNCTION"):], end)
	err = t.runScript(ctx, p.SQL, create+end)
	// An event trigger or a provider's policy may forbid even the owner to change the schema.
	if err != nil && ctx.Err() == nil && !unusable(err) {
		return nil
	}
	return err
}

// functions lists the suffixes of the functions in schema.sql.
var functions = [...]string{"_commit_v1", "_claim_v1", "_count_v1"}

// bound returns a condition that holds if a function of t uses the tables of t. A function finds them
// through the search_path with which it was created, and keeps that when its schema is renamed, or
// restored under another name. The condition may change the search_path of its transaction.
func (t table) bound(function string) string {
	finds := func(suffix string) string {
		// The concatenation makes the server set the path first.
		return `to_regclass(left(set_config('search_path', substr(setting, 13), true), 0) || ` + literal(quote(t.name+suffix)) + `) = ` +
			literal(t.quoted(suffix)) + `::regclass`
	}
	return `(SELECT CASE WHEN proconfig @> ARRAY['search_path=' || quote_ident(` + literal(t.schema) + `)] THEN true
			ELSE (SELECT ` + finds("") + ` AND ` + finds("_queue") + ` FROM unnest(proconfig) AS setting WHERE setting LIKE 'search_path=%') END
		FROM pg_proc WHERE oid = ` + literal(t.quoted(function)) + `::regproc) IS TRUE`
}

// requireBound returns a condition that fails a call of a function which a restore has replaced since the start.
func (t table) requireBound(function string) string {
	return `(CASE WHEN ` + t.bound(function) + ` THEN '1'
		ELSE 'the functions of the store use the tables of another schema; restart the host to repair them' END)::int = 1`
}

// rebind makes the functions of t use the tables of t. That needs no lock on the tables.
func (t table) rebind(ctx context.Context, p *sqlbase.DB, functions ...string) error {
	var repairs []string
	for _, function := range functions {
		bound, err := sqlbase.QueryOne(ctx, p, sqlbase.ScanValue[bool], `SELECT `+t.bound(function))
		if err != nil {
			return err
		}
		if !bound {
			repairs = append(repairs, `ALTER FUNCTION `+t.quoted(function)+` SET search_path = `+quote(t.schema)+`;`)
		}
	}
	if len(repairs) == 0 {
		return nil
	}
	repair := strings.Join(repairs, " ")
	err := alter(ctx, p.SQL, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, repair)
		return err
	})
	if err != nil {
		return fmt.Errorf("they use the tables of another schema, as after a rename or a restore: %w; have their owner run: %s", err, repair)
	}
	return nil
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
