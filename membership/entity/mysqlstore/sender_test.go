package mysqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

func TestStoreTimeoutExtendsTheLimitOfABatch(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		db := sql.OpenDB(slowCommits{delay: 10 * time.Minute})
		defer db.Close()
		e := &engine{dialect: vitessDialect("MULTI"), db: db, fill: strings.Clone}
		s := &Store{engine: e, shards: newShardMap(e, []idRange{allIDs()})}
		backend := store.WithTimeout(swapper{store: s}, time.Hour)
		if version, err := backend.Commit(t.Context(), store.Commit{Key: "key"}); version != 1 || err != nil {
			t.Errorf("got version %d and error %v, want version 1", version, err)
		}
	})
}

// A swapper passes the commits of a host to a Store.
type swapper struct {
	store.Backend
	store *Store
}

func (s swapper) Commit(ctx context.Context, c store.Commit) (uint64, error) {
	return s.store.Swap(ctx, "kind", c.Key, c.Old, c.State)
}

// slowCommits is a connection to a primary with empty tables, which delays only COMMIT.
type slowCommits struct {
	driver.Conn
	delay time.Duration
}

func (c slowCommits) Connect(context.Context) (driver.Conn, error) { return c, nil }
func (slowCommits) Driver() driver.Driver                          { return nil }
func (slowCommits) Close() error                                   { return nil }

func (c slowCommits) ExecContext(ctx context.Context, statement string, _ []driver.NamedValue) (driver.Result, error) {
	if statement == `COMMIT` {
		select {
		case <-time.After(c.delay):
		case <-ctx.Done():
		}
	}
	return driver.RowsAffected(1), ctx.Err()
}

func (slowCommits) QueryContext(_ context.Context, statement string, _ []driver.NamedValue) (driver.Rows, error) {
	return &zeroRow{columns: strings.Split(statement, ","), done: strings.HasPrefix(statement, `SELECT id`)}, nil
}

// A zeroRow is a result with one row of zeros, unless done is set.
type zeroRow struct {
	columns []string
	done    bool
}

func (r *zeroRow) Columns() []string { return r.columns }
func (*zeroRow) Close() error        { return nil }

func (r *zeroRow) Next(values []driver.Value) error {
	if r.done {
		return io.EOF
	}
	r.done = true
	for i := range values {
		values[i] = int64(0)
	}
	return nil
}
