package mysqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"embed"
	"fmt"
	"io/fs"
	"regexp"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

//go:embed migrations
var migrationFiles embed.FS

// A change of the schema blocks its table while it waits for the lock, for a second. It makes alterTries
// attempts, and lets the hosts catch up for alterPause after each.
const (
	alterTries = 12
	alterPause = 4 * time.Second
)

// The numbers of the errors that reveal the schema.
const (
	unknownColumn   = 1054
	duplicateColumn = 1060
	duplicateIndex  = 1061
	unknownIndex    = 1176
)

// Migrations returns the numbered SQL files that create and upgrade the tables, for goose, golang-migrate
// or the mysql client, given the store's Config.Table. Each file accepts a database that already has its
// objects. None has a step down, because earlier releases work on the migrated tables.
//
// On Vitess, use [Migrate].
func Migrations(table string) (fs.FS, error) {
	table = cmp.Or(table, defaultTable)
	if err := checkTable(table); err != nil {
		return nil, fmt.Errorf("mysqlstore: %w", err)
	}
	return sqlbase.Migrations(migrationFiles, table), nil
}

// Migrate applies the [Migrations] that the tables of c lack, while hosts keep using them. The hosts notice
// within a minute. Several processes may call Migrate at the same time. Unless nothing is missing, it needs
// the privileges ALTER and CREATE. On Vitess, apply the current [VSchema] first.
//
// It blocks the queue for a second at a time, and fails if a transaction holds that table for about a minute.
// After any error the store still works, and another call resumes the work.
//
// Vitess cannot limit the wait of the index for its lock. A transaction that is open when the build starts or
// ends blocks its shard's queue, for at most the tablets' transaction timeout.
func Migrate(ctx context.Context, db *sql.DB, c Config) error {
	s, err := New(ctx, db, c)
	if err != nil {
		return err
	}
	for _, file := range []string{sqlbase.StatusFile, sqlbase.IndexFile, sqlbase.RequestsFile} {
		if err := s.migrate(ctx, file); err != nil {
			return startError(fmt.Errorf("migrate table %s: %s: %w", s.engine.config.Table, file, err))
		}
	}
	return nil
}

// migrate applies one migration file, unless every shard already has the columns, index or table that the file adds. It
// makes up to alterTries attempts.
func (s *Store) migrate(ctx context.Context, file string) error {
	var lastErr error // the result of the latest attempt
	for try := 0; ; try++ {
		// Check again after a failed attempt, because the change may have taken effect or another process may have made it.
		if done, err := s.has(ctx, file); done || err != nil {
			return err
		}
		if try == alterTries {
			return lastErr
		}

		if try > 0 {
			if err := sqlbase.Sleep(ctx, alterPause); err != nil {
				return fmt.Errorf("%w: %w", err, lastErr)
			}
		}

		// A successful change is not enough, because a Vitess gateway learns of new columns asynchronously. So probe
		// tests that a query can use the new objects on every shard.
		lastErr = s.alter(ctx, file)
		if lastErr == nil {
			lastErr = s.probe(ctx, file)
		}
		if lastErr == nil {
			return nil
		}

		if s.outsideVSchema(lastErr) {
			return fmt.Errorf("add the tables of mysqlstore.VSchema to the VSchema of the keyspace %s: %w", s.engine.keyspace, lastErr)
		}
		if !s.migrationMayRecover(file, lastErr) {
			return lastErr
		}
	}
}

// migrationMayRecover reports whether err, the result of applying a file, is an error that another try may overcome.
func (s *Store) migrationMayRecover(file string, err error) bool {
	switch number(err) {
	case duplicateColumn, duplicateIndex: // another process, or a shard whose error hides that of another
		return true
	case unknownColumn: // a gateway learns of columns asynchronously
		return true
	}
	return transient(err) || s.limitsWholeStatement(file) && passing(err)
}

// definition matches the statement of a file that changes the schema. Vitess cannot run the others.
var definition = regexp.MustCompile("ALTER TABLE `[^']*|CREATE TABLE [^;]*")

// alter makes one attempt at a file. It bypasses the store's pool, which limits the time of a statement.
func (s *Store) alter(ctx context.Context, file string) error {
	conn, err := s.engine.db.Conn(ctx)
	if err != nil {
		return err
	}
	defer sqlbase.Discard(conn) // the application must not inherit the timeout
	timeout := `SET SESSION lock_wait_timeout = 1`
	if s.limitsWholeStatement(file) {
		timeout = `SET query_timeout = 1000`
	}
	if _, err := conn.ExecContext(ctx, timeout); err != nil {
		return err
	}
	placeholders := strings.NewReplacer("`_queue`", "{queue}", "`_requests`", "{requests}")
	statement := placeholders.Replace(definition.FindString(sqlbase.Migration(migrationFiles, file, "")))
	_, err = conn.ExecContext(ctx, s.engine.fill(statement))
	return s.engine.blameLock(statement, err)
}

// limitsWholeStatement reports whether a timeout of the statement replaces lock_wait_timeout, which Vitess
// ignores. That suits only a change that is instant.
func (s *Store) limitsWholeStatement(file string) bool {
	return s.engine.vitess() && file == sqlbase.StatusFile
}

// createRequestsIfNew gives a new store its table of requests. That precedes the queue, whose absence
// identifies a new store. Privileges and a VSchema that omit the table remain sufficient.
func (s *Store) createRequestsIfNew(ctx context.Context) error {
	exists, err := s.exists(ctx, queueTable)
	if err == nil && !exists {
		err = s.alter(ctx, sqlbase.RequestsFile)
	}
	if err == nil || s.outsideVSchema(err) || number(err) == commandDenied {
		return nil
	}
	return fmt.Errorf("prepare the tables of %s: %w", s.engine.config.Table, err)
}

// outsideVSchema reports whether err shows that the VSchema lacks the table of requests.
func (s *Store) outsideVSchema(err error) bool {
	return err != nil && s.engine.vitess() && strings.Contains(err.Error(), s.engine.config.Table+"_requests not found")
}

func (s *Store) detect(ctx context.Context) (has sqlbase.Schema, err error) {
	has.Index, err = s.has(ctx, sqlbase.IndexFile)
	has.Status = has.Index
	if err == nil && !has.Index {
		has.Status, err = s.has(ctx, sqlbase.StatusFile)
	}
	if err == nil {
		has.Requests, err = s.has(ctx, sqlbase.RequestsFile)
	}
	return has, err
}

// has reports whether the store can use the objects of a file on every shard.
func (s *Store) has(ctx context.Context, file string) (bool, error) {
	err := s.probe(ctx, file)
	switch n := number(err); {
	case n == unknownColumn, n == unknownIndex, n == noSuchTable, n == commandDenied, s.outsideVSchema(err):
		return false, nil
	}
	return err == nil, err
}

// probe looks for a missing row with the objects of a file. Vitess would answer a query of the catalog from
// one shard only.
func (s *Store) probe(ctx context.Context, file string) error {
	if file == sqlbase.RequestsFile && len(s.shards.all()) > 1 {
		if err := s.checkVindex(ctx); err != nil {
			return err
		}
	}
	statement := map[string]string{
		sqlbase.StatusFile:   `SELECT pos FROM {queue} WHERE id = x'00' AND home = ?`,
		sqlbase.IndexFile:    `SELECT pos FROM {queue} FORCE INDEX (by_pos) WHERE kind = x'00' AND pos = -2 AND home = ?`,
		sqlbase.RequestsFile: `SELECT expires FROM {requests} WHERE home = ?`,
	}[file]
	_, err := s.shards.askAll(ctx, reading(func(c conn) ([]int64, error) {
		return c.query(sqlbase.ScanValue[int64], statement, []byte(c.shard.unusedRef().home))
	}))
	return err
}

// checkVindex fails unless the VSchema shards the table of requests. A gateway that tracks the schema can
// read the table without that, but cannot insert into it.
func (s *Store) checkVindex(ctx context.Context) error {
	ignore := func(*sql.Rows, *struct{}) error { return nil }
	vindexes, err := sqlbase.QueryAll(ctx, s.shards.all()[0].db, ignore, s.engine.fill(`SHOW VSCHEMA VINDEXES ON {requests}`))
	if number(err) == noSuchTable || err == nil && len(vindexes) == 0 {
		return fmt.Errorf("vindex of table %s_requests not found", s.engine.config.Table)
	}
	return err
}
