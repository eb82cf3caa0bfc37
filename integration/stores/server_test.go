//go:build postgres && linux

package stores_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/clusterluck/clusterluck/internal/testenv/dbserver"
	"github.com/clusterluck/clusterluck/internal/testenv/proc"
)

// A server is a PostgreSQL server that belongs to one test.
type server struct {
	box           dbserver.Sandbox
	bin, password string
	data          string // the data directory, inside box
	port          int
	process       *proc.Process
}

// newServer creates a database cluster in a temporary directory, and starts it on loopback.
func newServer(t testing.TB) *server {
	t.Helper()
	bin, err := dbserver.FindPostgres()
	must(t, err)
	s := &server{box: newSandbox(t), bin: bin, data: "data", port: proc.ReservePort(t), password: rand.Text()}
	must(t, s.box.InitPostgres(bin, s.data, s.password, "--auth=scram-sha-256", "--no-sync"))
	t.Cleanup(s.crash)
	must(t, s.start())
	return s
}

func (s *server) run(name string, args ...string) error {
	return s.box.Run(filepath.Join(s.bin, name), args...)
}

// start runs the server with the given options, and waits until it accepts connections.
func (s *server) start(options ...string) (err error) {
	s.process, err = dbserver.Start(s.box.Postgres(s.bin, s.data, strconv.Itoa(s.port), options...), func(ctx context.Context) error {
		conn, err := pgx.Connect(ctx, s.url())
		if err != nil {
			return err
		}
		return conn.Close(ctx)
	})
	return err
}

// crash stops the server without a checkpoint, so that the next start replays the log.
func (s *server) crash() {
	if s.process != nil {
		s.process.Kill()
	}
}

func (s *server) url() string {
	return fmt.Sprintf("postgres://admin:%s@127.0.0.1:%d/postgres?sslmode=disable", s.password, s.port)
}

// open returns a new connection pool. The functions adjust its configuration.
func (s *server) open(t testing.TB, adjust ...func(*pgx.ConnConfig)) *sql.DB {
	t.Helper()
	config, err := pgx.ParseConfig(s.url())
	must(t, err)
	for _, f := range adjust {
		f(config)
	}
	db := stdlib.OpenDB(*config)
	db.SetMaxIdleConns(16)
	t.Cleanup(func() { db.Close() })
	return db
}

func setting(name, value string) func(*pgx.ConnConfig) {
	return func(c *pgx.ConnConfig) { c.RuntimeParams[name] = value }
}

// waitFor polls until a query returns true.
func waitFor(t testing.TB, db *sql.DB, query string) {
	t.Helper()
	for ok, start := false, time.Now(); !ok; <-time.After(5 * time.Millisecond) {
		must(t, db.QueryRow(query).Scan(&ok))
		if !ok && time.Since(start) > time.Minute {
			t.Fatalf("still false after a minute: %s", query)
		}
	}
}
