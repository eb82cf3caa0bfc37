package pgstore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strings"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// A Config customizes a [Store]. The zero value selects the defaults.
type Config struct {
	// Table is the name of the table, as "name" or "schema.name". Each part has 1 to
	// 63 lowercase ASCII letters, digits and underscores, and does not start with a
	// digit. The schema must exist. The default is "clusterluck_entities".
	Table string
}

// A Store is an [entity.Store] in one PostgreSQL table. Any number of kinds and
// processes can share the table. A Store is safe for concurrent use.
type Store struct {
	db                   *sql.DB
	load, insert, update string // statements
}

var (
	tableName  = regexp.MustCompile(`^([a-z_][a-z0-9_]{0,62}\.)?[a-z_][a-z0-9_]{0,62}$`)
	errStandby = errors.New("the server is a standby, want the primary")
)

// New checks the server's settings, creates the table unless it exists, and
// returns a store that uses it. Several processes may call New at the same time.
// The caller closes db, after the hosts that use the store have stopped.
func New(ctx context.Context, db *sql.DB, c Config) (*Store, error) {
	name := cmp.Or(c.Table, "clusterluck_entities")
	if !tableName.MatchString(name) {
		return nil, fmt.Errorf("pgstore: invalid Config.Table %q: want name or schema.name, "+
			"each of 1 to 63 lowercase letters, digits and underscores, not starting with a digit", name)
	}
	if db == nil {
		return nil, errors.New("pgstore: nil database")
	}
	if err := checkServer(ctx, db); err != nil {
		return nil, fmt.Errorf("pgstore: check server: %w", err)
	}
	table := `"` + strings.ReplaceAll(name, ".", `"."`) + `"` // quoted, because it may be a keyword
	if err := createTable(ctx, db, table); err != nil {
		return nil, fmt.Errorf("pgstore: create table %s: %w", name, err)
	}
	if _, err := db.ExecContext(ctx, `SELECT id, kind, key, version, state FROM `+table+` LIMIT 0`); err != nil {
		return nil, fmt.Errorf("pgstore: check table %s: %w", name, err)
	}
	return &Store{
		db: db,
		// The join yields a row for a missing key too, which a standby may not have received yet.
		load: `SELECT pg_is_in_recovery(), state, coalesce(version, 0)
			FROM (SELECT 1) AS one LEFT JOIN ` + table + ` AS entities ON id = $1`,
		insert: `INSERT INTO ` + table + ` (id, state, kind, key, version) VALUES ($1, $2, $3, $4, 1)
			ON CONFLICT (id) DO NOTHING`,
		update: `UPDATE ` + table + ` SET state = $2, version = version + 1 WHERE id = $1 AND version = $3`,
	}, nil
}

// Load implements [entity.Store].
func (s *Store) Load(ctx context.Context, kind, key string) (state []byte, version uint64, err error) {
	var standby bool
	err = s.db.QueryRowContext(ctx, s.load, rowID(kind, key)).Scan(&standby, &state, &version)
	if err == nil && standby {
		err = errStandby
	}
	if err != nil {
		return nil, 0, failure(ctx, "load", err)
	}
	return state, version, nil
}

// Swap implements [entity.Store]. It sends the write at most once. If the
// connection breaks, the outcome is unknown, and the error does not wrap
// [entity.ErrConflict].
func (s *Store) Swap(ctx context.Context, kind, key string, old uint64, state []byte) (version uint64, err error) {
	if state == nil {
		state = []byte{} // nil would be NULL
	}
	var written bool
	switch {
	case old == 0:
		written, err = s.write(ctx, s.insert, rowID(kind, key), state, []byte(kind), []byte(key))
	case old <= math.MaxInt64: // no row has a greater version
		written, err = s.write(ctx, s.update, rowID(kind, key), state, int64(old))
	}
	if err == nil && !written {
		return 0, fmt.Errorf("pgstore: swap at version %d: %w", old, entity.ErrConflict)
	}
	if err != nil {
		return 0, failure(ctx, "swap", err)
	}
	return old + 1, nil
}

// write executes a statement once, and reports whether it changed a row.
func (s *Store) write(ctx context.Context, statement string, args ...any) (bool, error) {
	// DB.ExecContext repeats a statement after driver.ErrBadConn. If the first attempt had
	// committed, the second would match no row and look like a conflict. A Conn never repeats.
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	result, err := conn.ExecContext(ctx, statement, args...)
	if e, ok := errors.AsType[sqlError](err); ok && e.SQLState() == serializationFailure {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	rows, err := result.RowsAffected()
	return rows > 0, err
}

// An sqlError is an error from the server, as a driver reports it.
type sqlError interface {
	error
	SQLState() string
}

// serializationFailure is the SQLSTATE with which the loser of a race is rolled
// back if the default isolation level is stricter than read committed.
const serializationFailure = "40001"

// failure wraps err, and the context's error too: some drivers return only the
// server's response to the cancellation.
func failure(ctx context.Context, op string, err error) error {
	if done := ctx.Err(); done != nil && !errors.Is(err, done) {
		return fmt.Errorf("pgstore: %s: %w: %w", op, done, err)
	}
	return fmt.Errorf("pgstore: %s: %w", op, err)
}

// rowID returns the primary key of an entity's row. It is part of the stored format.
func rowID(kind, key string) []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, 8+len(kind)+len(key)), uint64(len(kind)))
	sum := sha256.Sum256(append(append(b, kind...), key...))
	return sum[:]
}

func checkServer(ctx context.Context, db *sql.DB) error {
	const query = `SELECT pg_is_in_recovery(), current_setting('fsync'), current_setting('synchronous_commit')`
	var standby bool
	var fsync, commit string
	switch err := db.QueryRowContext(ctx, query).Scan(&standby, &fsync, &commit); {
	case err != nil:
		return err
	case standby:
		return errStandby
	case fsync == "off":
		return errors.New("fsync is off, so a crash could lose acknowledged updates")
	case commit == "off":
		return errors.New("synchronous_commit is off, so a crash could lose acknowledged updates")
	}
	return nil
}

func createTable(ctx context.Context, db *sql.DB, table string) error {
	// CREATE TABLE IF NOT EXISTS needs the CREATE privilege even if the table exists.
	var exists bool
	if err := db.QueryRowContext(ctx, `SELECT to_regclass($1) IS NOT NULL`, table).Scan(&exists); err != nil || exists {
		return err
	}
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	// It also fails if it races with itself. The lock's key is "clustluk" in ASCII.
	if _, err := tx.ExecContext(ctx, `SELECT pg_advisory_xact_lock(x'636c7573746c756b'::bigint)`); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, `CREATE TABLE IF NOT EXISTS `+table+` (
		id      bytea PRIMARY KEY,
		kind    bytea NOT NULL,
		key     bytea NOT NULL,
		version bigint NOT NULL,
		state   bytea NOT NULL
	)`); err != nil {
		return err
	}
	return tx.Commit()
}
