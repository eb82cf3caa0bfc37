package entity

import (
	"context"
	"errors"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// A testbed holds one sample of a trial, in a schema of its own.
type testbed struct {
	*setup
	ctx     context.Context
	schema  string
	admin   *pgx.Conn // its statements are neither counted nor delayed
	traffic trafficCounter
}

// onTestbed calls run with a new testbed, and then removes it.
func (d *durable) onTestbed(run func(*testbed) (outcome, error)) (outcome, error) {
	s, err := d.reset(scenario{})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()
	b := &testbed{setup: s, ctx: ctx, schema: s.table("trial")}
	b.server = new(*s.server)
	b.server.url += "&search_path=" + b.schema
	if b.admin, err = pgx.Connect(ctx, b.server.url); err != nil {
		return nil, err
	}
	defer b.admin.Close(ctx)
	if err := b.exec("CREATE SCHEMA " + b.schema); err != nil {
		return nil, err
	}
	got, err := run(b)
	b.close()
	// Otherwise a later sample would pay for vacuuming these tables.
	return got, errors.Join(err, b.exec("DROP SCHEMA "+b.schema+" CASCADE"))
}

func (b *testbed) exec(statement string, args ...any) error {
	_, err := b.admin.Exec(b.ctx, statement, args...)
	return err
}

// number returns the result of a query.
func (b *testbed) number(query string) (n float64, err error) {
	err = b.admin.QueryRow(b.ctx, query).Scan(&n)
	return n, err
}

// newPool returns a native pool of the same size as a store's.
func (b *testbed) newPool() (*pgxpool.Pool, error) {
	config, err := pgxpool.ParseConfig(b.server.url)
	if err != nil {
		return nil, err
	}
	config.MaxConns = hostConns
	instrument(config.ConnConfig, b.delay, &b.traffic)
	pool, err := pgxpool.NewWithConfig(b.ctx, config)
	if err != nil {
		return nil, err
	}
	b.atClose(pool.Close)
	return pool, nil
}

// newStores returns n stores for the table "states", each with its own pool.
func (b *testbed) newStores(n int) ([]*pgstore.TxStore, error) {
	stores := make([]*pgstore.TxStore, n)
	for i := range stores {
		db, err := b.server.openTraced(hostConns, b.delay, &b.traffic)
		if err != nil {
			return nil, err
		}
		b.atClose(func() { db.Close() })
		if stores[i], err = pgstore.NewTx(b.ctx, db, pgstore.Config{Table: "states"}); err != nil {
			return nil, err
		}
	}
	// A store avoids cached plans while its table is tiny, which a table in production is not.
	return stores, b.exec(`INSERT INTO states (id, kind, key, version, state)
		SELECT sha256(int8send(n)), 'filler', int8send(n), 1, lpad('', 300)::bytea FROM generate_series(1, 1000) n`)
}

// host starts a host of k for each store.
func (b *testbed) host(k entity.Kind[state], stores []*pgstore.TxStore) (err error) {
	b.hosts = newCluster()
	b.atClose(b.hosts.close)
	if err := b.hosts.form(len(stores)); err != nil {
		return err
	}
	for i, n := range b.hosts.nodes {
		k.Store = stores[i]
		if n.host, err = entity.Start(b.ctx, n.Cluster, k); err != nil {
			return err
		}
		b.atClose(n.host.Close)
	}
	return nil
}

// measure returns the rate and the costs of work, which performs n operations.
func (b *testbed) measure(n int, work func() error) (outcome, error) {
	runtime.GC() // the garbage of the preparation is not a cost of the work
	before, err := b.totals()
	if err != nil {
		return nil, err
	}
	start, cpu := time.Now(), measure.Process.Now()
	if err := work(); err != nil {
		return nil, err
	}
	wall, cpu := time.Since(start), measure.Process.Now()-cpu
	got, err := b.totals()
	for m := range got {
		got[m] = (got[m] - before[m]) / float64(n)
	}
	got[totalTime] = got[serverTime] + float64(cpu)/float64(n)
	got[throughput] = float64(n) / wall.Seconds()
	return got, err
}

// totals returns the server's cumulative costs.
func (b *testbed) totals() (outcome, error) {
	wal, err := b.number("SELECT pg_wal_lsn_diff(pg_current_wal_insert_lsn(), '0/0')")
	return outcome{
		statementsSent: float64(b.traffic.statements.Load()),
		rowsRead:       float64(b.traffic.rows.Load()),
		serverTime:     float64(b.server.cpu()),
		walWritten:     wal / 1000,
	}, err
}

// A trafficCounter is a tracer that counts statements, and the rows that they return.
type trafficCounter struct{ statements, rows atomic.Int64 }

// returningKey is the context key that marks a statement with a RETURNING clause.
type returningKey struct{}

func (c *trafficCounter) TraceQueryStart(ctx context.Context, _ *pgx.Conn, query pgx.TraceQueryStartData) context.Context {
	c.statements.Add(1)
	if strings.Contains(query.SQL, "RETURNING") {
		return context.WithValue(ctx, returningKey{}, true)
	}
	return ctx
}

func (c *trafficCounter) TraceQueryEnd(ctx context.Context, _ *pgx.Conn, result pgx.TraceQueryEndData) {
	if result.CommandTag.Select() || ctx.Value(returningKey{}) != nil {
		c.rows.Add(result.CommandTag.RowsAffected())
	}
}
