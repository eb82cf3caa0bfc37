package mysqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A Config customizes a [Store]. The zero value selects the defaults.
type Config struct {
	// Table is the name of the table of states, and the prefix of the other names. It has 1 to 53
	// lowercase ASCII letters, digits and underscores, and does not start with a digit. The tables
	// are in the database that the data source name selects. The default is "clusterluck_entities".
	Table string

	// MaxConns limits the connections that the store uses at the same time for each shard, apart
	// from up to 6 while statements wait for locks or replies. A quarter of them, and at least one,
	// are for writes. It must be at least 2. The default is 16.
	MaxConns int

	// ConnectTimeout limits one attempt to open a connection. An attempt continues after its caller
	// has given up, so that a later call finds the connection open. The default is 1 minute.
	ConnectTimeout time.Duration

	// AllowReadOnly makes [New] accept existing tables that it can only read, because of the user's
	// privileges or of read_only. Set it only for the source of [entity.CopyStore], since a replica
	// may be stale. The default is false.
	AllowReadOnly bool
}

// A Store implements all store interfaces of package entity. Any number of kinds and processes can share
// its tables. It is safe for concurrent use.
type Store struct {
	*native
	engine *engine
	shards *shardMap
	schema *sqlbase.SchemaWatch
	hosts  *sqlbase.HostWatch

	identified atomic.Bool // the record of the store's ID is known to exist
}

const defaultTable = sqlbase.DefaultTable

var tableName = regexp.MustCompile(`^[a-z_][a-z0-9_]{0,52}$`)

// New checks the server's settings and the user's privileges, creates the tables unless they exist, and
// returns a store that uses them. Several processes may call New at the same time. The caller closes db,
// after the hosts that use the store have stopped. Existing tables are left to [Migrate].
//
// A sharded keyspace must have the tables of [VSchema], and New tries a commit across all its shards.
//
// The error wraps [entity.ErrStore] if the server or a shard cannot be reached, is busy, or takes no
// writes. A later call may then succeed.
func New(ctx context.Context, db *sql.DB, c Config) (*Store, error) {
	s, err := open(ctx, db, c)
	if err != nil {
		return nil, startError(err)
	}
	return s, nil
}

func open(ctx context.Context, db *sql.DB, c Config) (*Store, error) {
	s, err := connect(ctx, db, c)
	if err != nil {
		return nil, err
	}
	if err := s.createRequestsIfNew(ctx); err != nil {
		return nil, err
	}
	if err := s.prepare(ctx, statesTable, queueTable); err != nil {
		return nil, err
	}
	if err := s.checkShards(ctx); err != nil {
		return nil, fmt.Errorf("check server: %w", err)
	}
	if err := s.bind(ctx); err != nil {
		return nil, fmt.Errorf("check tables: %w", err)
	}
	if s.schema.Current().Requests {
		if err := s.checkEngine(ctx, requestsTable); err != nil {
			return nil, fmt.Errorf("check table %s%s: %w", s.engine.config.Table, requestsTable.suffix, err)
		}
	}
	return s, nil
}

// connect validates c and the server, and returns a store that has not looked at its tables.
func connect(ctx context.Context, db *sql.DB, c Config) (*Store, error) {
	c.Table = cmp.Or(c.Table, defaultTable)
	if err := checkTable(c.Table); err != nil {
		return nil, err
	}
	if err := sqlbase.CheckConnections(c.MaxConns, c.ConnectTimeout); err != nil {
		return nil, err
	}
	if db == nil {
		return nil, errors.New("nil database")
	}
	e, ranges, err := examine(ctx, db, c)
	if err != nil {
		return nil, fmt.Errorf("check server: %w", err)
	}
	s := &Store{engine: e, shards: newShardMap(e, ranges)}
	s.hosts = sqlbase.WatchHosts(s, nil)
	return s, nil
}

func checkTable(name string) error {
	if !tableName.MatchString(name) {
		return fmt.Errorf("invalid Config.Table %q: want 1 to 53 lowercase letters, digits and underscores, not starting with a digit", name)
	}
	return nil
}

// Load implements [entity.Store].
func (s *Store) Load(ctx context.Context, kind, key string) (state []byte, version uint64, err error) {
	r, err := s.Fetch(ctx, kind, key)
	return r.State, r.Version, err
}

// Fetch implements [entity.TxStore]. Concurrent reads share a statement, which starts after all of them.
func (s *Store) Fetch(ctx context.Context, kind, key string) (entity.Record, error) {
	store.NoteRead(ctx, s, kind, key)
	sh, err := s.shards.route(kind, key)
	if err != nil {
		return entity.Record{}, wrap("fetch", err)
	}
	r, err := sh.records.Read(ctx, kind, key)
	return r, wrap("fetch", err)
}

// FetchVersion implements [entity.VersionFetcher]. It batches as [Store.Fetch] does.
func (s *Store) FetchVersion(ctx context.Context, kind, key string) (uint64, error) {
	sh, err := s.shards.route(kind, key)
	if err != nil {
		return 0, wrap("fetch", err)
	}
	r, err := sh.versions.Read(ctx, kind, key)
	return r.Version, wrap("fetch", err)
}

// Swap implements [entity.Store]. It batches and fails as [Store.Commit] does.
func (s *Store) Swap(ctx context.Context, kind, key string, old uint64, state []byte) (version uint64, err error) {
	sh, err := s.shards.route(kind, key)
	if err != nil {
		return 0, wrap("swap", err)
	}
	version, err = sh.writes.Swap(ctx, kind, key, old, state)
	return version, wrap("swap", err)
}

// Commit implements [entity.TxStore]. Concurrent writes share a transaction, in which each has its own
// result. It fails while the shard of one of its messages is down. A message ID that is already queued is
// detected only on the shard of the receiver.
//
// A write is sent again only if it was rolled back. If the connection breaks during the commit, or if ctx
// ends or 30 seconds pass first, the outcome is unknown. A longer [entity.Kind.StoreTimeout] extends that time.
func (s *Store) Commit(ctx context.Context, c entity.Commit) (version uint64, err error) {
	sh, err := s.shards.route(c.Kind, c.Key)
	if err != nil {
		return 0, wrap("commit", err)
	}
	version, err = sh.writes.Commit(ctx, c)
	return version, wrap("commit", err)
}

// Reconnects returns a number that grows whenever a connection has failed. Its replacement may lead to
// another server, so a host then checks that it still shares its database with the others.
func (s *Store) Reconnects() uint64 { return s.shards.sweeps() }
