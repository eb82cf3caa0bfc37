package pgstore

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/storage"
)

// A Config customizes a [Store] or a [TxStore]. The zero value selects the defaults.
type Config struct {
	// Table is the name of the table, as "name" or "schema.name". Each part has 1 to
	// 63 lowercase ASCII letters, digits and underscores, and does not start with a
	// digit. For [NewTx], the name has at most 53. The schema must exist; without one,
	// the name is resolved once, through the search_path. The default is
	// "clusterluck_entities".
	Table string

	// MaxConns limits the connections that the store uses at the same time. A quarter
	// of them, and at least one, are for writes. It must be at least 2. The default
	// is 16.
	MaxConns int
}

// A Store is an [entity.Store] and [entity.Scanner] in one PostgreSQL table. Any
// number of kinds and processes can share the table. A Store is safe for concurrent use.
type Store struct {
	pool   *storage.Pool
	writes *storage.Batcher
	sql    *statements
}

var errStandby = errors.New("the server is a standby, want the primary")

// New checks the server's settings and the role's privileges, creates the table
// unless it exists, and returns a store that uses it. It never alters an existing
// table. Several processes may call New at the same time. The caller closes db, after
// the hosts that use the store have stopped.
//
// Kinds with methods need [NewTx] instead.
func New(ctx context.Context, db *sql.DB, c Config) (*Store, error) {
	t, err := openTable(ctx, db, c, maxName)
	if err != nil {
		return nil, fmt.Errorf("pgstore: %w", err)
	}
	s := newStore(db, c, t, (*statements).swap)
	// An empty batch needs the same columns, index and privileges as any other.
	if _, err := s.pool.Exec(ctx, s.sql.swapMany, swapArgs(nil)...); err != nil {
		return nil, fmt.Errorf("pgstore: check table %s: %w", t, err)
	}
	return s, nil
}

func newStore(db *sql.DB, c Config, t table, write writeFunc) *Store {
	conns := cmp.Or(c.MaxConns, 16)
	writers := max(1, conns/4)
	s := &Store{pool: storage.NewPool(db, conns-writers, lostRace), sql: newStatements(t)}
	s.writes = storage.NewBatcher(writers, sender{db, s.sql, write}.open)
	return s
}

// Load implements [entity.Store].
func (s *Store) Load(ctx context.Context, kind, key string) (state []byte, version uint64, err error) {
	if err := s.read(ctx, s.sql.load, kind, key, &state, &version); err != nil {
		return nil, 0, wrap("load", err)
	}
	return state, version, nil
}

func (s *Store) read(ctx context.Context, query, kind, key string, dest ...any) error {
	var standby bool
	err := s.pool.Row(ctx, query, []any{storage.RowID(kind, key)}, append(dest, &standby)...)
	if err == nil && standby {
		return errStandby
	}
	return err
}

// Swap implements [entity.Store]. Concurrent writes share a statement, in which each
// has its own result.
//
// A write that was sent is never canceled, and is sent again only if the server rolled
// it back. If the connection breaks, ctx ends or 30 seconds pass before its result
// arrives, the outcome is unknown.
func (s *Store) Swap(ctx context.Context, kind, key string, old uint64, state []byte) (version uint64, err error) {
	version, err = s.writes.Swap(ctx, kind, key, old, state)
	return version, wrap("swap", err)
}

// Scan implements [entity.Scanner]. The table has no index on kinds, so a complete scan
// reads the rows of every kind. One page examines at most 4,096 rows, and ends at 4 MiB.
func (s *Store) Scan(ctx context.Context, kind, cursor string, limit int) (page []entity.Entry, next string, err error) {
	after, err := hex.DecodeString(cursor)
	if err != nil || len(after) != 0 && len(after) != idLen {
		return nil, "", fmt.Errorf("pgstore: scan: invalid cursor %.80q", cursor)
	}
	if err := storage.CheckLimit(limit); err != nil {
		return nil, "", wrap("scan", err)
	}
	type row struct {
		id, key, state []byte
		last           bool // of the examined rows, although the table may have more
	}
	rows, err := storage.Query(ctx, s.pool, func(rows *sql.Rows, r *row) error {
		return rows.Scan(&r.id, &r.key, &r.state, &r.last)
	}, s.sql.scan, blob(after), blob([]byte(kind)), limit, storage.PageBytes)
	size := 0
	for _, r := range rows {
		if len(r.state) > 0 {
			page, size = append(page, entity.Entry{Key: string(r.key), State: r.state}), size+len(r.key)+len(r.state)
		}
		if r.last || len(page) == limit || size >= storage.PageBytes {
			next = hex.EncodeToString(r.id)
		}
	}
	return page, next, wrap("scan", err)
}

// blob returns b as an argument that is not NULL.
func blob(b []byte) []byte {
	if b == nil {
		return []byte{}
	}
	return b
}

func wrap(op string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("pgstore: %s: %w", op, err)
}
