//go:build postgres && linux

package stores_test

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv/proc"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"
)

// A client is a driver with the options of its URL.
type client struct{ driver, options string }

var (
	pgxDefault = client{"pgx", ""}
	pgxExec    = client{"pgx", "&default_query_exec_mode=exec"}
	pgxSimple  = client{"pgx", "&default_query_exec_mode=simple_protocol"}
	pgxPool    = client{"pgxpool", "&pool_max_conns=20"}
	pqBinary   = client{"postgres", "&binary_parameters=yes"}

	// These two prepare the unnamed statement in one round trip, and execute it in another.
	pgxDescribe = client{"pgx", "&default_query_exec_mode=describe_exec"}
	pqDefault   = client{"postgres", ""}
)

func (c client) String() string { return c.driver + c.options }

// open returns a pool of connections to s, through the given port.
func (c client) open(t *testing.T, s *server, port int) *sql.DB {
	t.Helper()
	through := *s
	through.port = port
	if c.driver == pgxPool.driver {
		pool, err := pgxpool.New(t.Context(), through.url()+c.options)
		must(t, err)
		db := stdlib.OpenDBFromPool(pool)
		t.Cleanup(func() {
			db.Close()
			go pool.Close() // it waits for the writes on silent connections
		})
		return db
	}
	db, err := sql.Open(c.driver, through.url()+c.options)
	must(t, err)
	db.SetMaxIdleConns(16)
	t.Cleanup(func() { db.Close() })
	return db
}

// startPgBouncer starts a transaction pooler in front of s, and returns its port.
func startPgBouncer(t *testing.T, s *server) int {
	t.Helper()
	port := proc.ReservePort(t)
	cmd, err := s.box.PgBouncer(fmt.Sprint(port), fmt.Sprint(s.port), s.password)
	must(t, err)
	proc.New(t, cmd)
	eventually(t, time.Minute, func() error {
		conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
		if err == nil {
			conn.Close()
		}
		return err
	})
	return port
}

// TestPostgresConformance covers pgx without a pooler.
func TestPostgresDriverConformance(t *testing.T) {
	s := newServer(t)
	// In some modes, times would travel as text in this style.
	execute(t, s.open(t), `ALTER DATABASE postgres SET DateStyle = 'SQL, DMY'`)
	pooler := startPgBouncer(t, s)
	for _, route := range []struct {
		name    string
		port    int
		clients []client
	}{
		{"direct", s.port, []client{pqDefault, pqBinary, pgxSimple, pgxPool}},
		{"PgBouncer", pooler, []client{pqDefault, pqBinary, pgxExec, pgxSimple}},
	} {
		for _, c := range route.clients {
			t.Run(fmt.Sprint(route.name, "/", c), func(t *testing.T) {
				t.Parallel()
				db := c.open(t, s, route.port)
				eachStore(t, func(t *testing.T, open opener) {
					storetest.Conformance(t, func(t *testing.T) entity.Store { return open(t, db, newTable()) })
				})
			})
		}
	}
}

// Stores whose statements differ only in their table share the pooler's server connections.
func TestPostgresPoolerKeepsStoresApart(t *testing.T) {
	s := newServer(t)
	admin, pooler := s.open(t), startPgBouncer(t, s)
	for _, c := range []client{pqDefault, pgxDescribe} {
		t.Run(c.String(), func(t *testing.T) {
			eachStore(t, func(t *testing.T, open opener) {
				const keys = 100
				var all sync.WaitGroup
				defer all.Wait()
				for range 3 {
					config := newTable()
					store := open(t, c.open(t, s, pooler), config)
					all.Go(func() {
						for key := range keys {
							if _, err := store.Swap(t.Context(), "kind", fmt.Sprint(key), 0, []byte(config.Table)); err != nil {
								t.Error(err)
								return
							}
							if state, _, err := store.Load(t.Context(), "kind", fmt.Sprint(key)); err != nil || string(state) != config.Table {
								t.Errorf("Load = %q, %v, want %q", state, err, config.Table)
								return
							}
						}
						var own int
						err := admin.QueryRow(`SELECT count(*) FROM `+config.Table+` WHERE state = $1`, []byte(config.Table)).Scan(&own)
						if err != nil || own != keys {
							t.Errorf("table %s has %d of its %d rows: %v", config.Table, own, keys, err)
						}
					})
				}
			})
		})
	}
}

// A transaction costs two more round trips, which only the drivers that split statements need.
func TestPostgresTransactionsOnlyForSplitStatements(t *testing.T) {
	s := newServer(t)
	admin := s.open(t)
	for c, want := range map[client]bool{pgxDefault: false, pgxExec: false, pgxSimple: false, pqBinary: false, pgxDescribe: true, pqDefault: true} {
		config := newTable()
		db := client{c.driver, c.options + "&application_name=" + config.Table}.open(t, s, s.port)
		db.SetMaxOpenConns(1)
		swap(t, openTx(t, db, config), 0, "state")
		var got bool
		must(t, admin.QueryRow(`SELECT query = 'COMMIT' FROM pg_stat_activity WHERE application_name = $1`, config.Table).Scan(&got))
		if got != want {
			t.Errorf("%v: used a transaction: got %v, want %v", c, got, want)
		}
	}
}

// A recorder keeps the latest statement of a pool, with its arguments.
type recorder struct {
	last atomic.Pointer[pgx.TraceQueryStartData]
}

func (r *recorder) install(c *pgx.ConnConfig) { c.Tracer = r }

func (r *recorder) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	r.last.Store(&data)
	return ctx
}

func (r *recorder) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// A driver that numbers its cached statements can mix them up behind a pooler, even in a transaction.
func TestPostgresMisroutedWriteFails(t *testing.T) {
	s := newServer(t)
	eachStore(t, func(t *testing.T, open opener) {
		var blueLog, greenLog recorder
		blue, green := open(t, s.open(t, blueLog.install), newTable()), open(t, s.open(t, greenLog.install), newTable())
		swap(t, blue, 0, "blue")
		swap(t, blue, 1, "blue")
		swap(t, green, 0, "green")

		args := blueLog.last.Load().Args[1:] // the first holds the driver's options
		_, err := s.open(t).Exec(greenLog.last.Load().SQL, args...)
		wantError(t, err, "mixed up the statements")
		wantState(t, green, "green", 1)
	})
	for name, c := range loneCommits() {
		t.Run(name, func(t *testing.T) {
			var logs [2]recorder
			for i := range logs {
				commit(t, openTx(t, s.open(t, logs[i].install), newTable()), c)
			}
			_, err := s.open(t).Exec(logs[1].last.Load().SQL, logs[0].last.Load().Args[1:]...)
			wantError(t, err, "mixed up the statements")
		})
	}
}
