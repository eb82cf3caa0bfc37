//go:build postgres && linux

package stores_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
)

// A server is a PostgreSQL server that belongs to one test.
type server struct {
	bin, dir, password string
	data               string // the data directory, inside dir
	port               int
	owner              *syscall.Credential // nil unless the test runs as root
	process            *os.Process
	exited             chan struct{}
}

// newServer creates a database cluster in a temporary directory, and starts it on loopback.
func newServer(t testing.TB) *server {
	t.Helper()
	box := newSandbox(t)
	s := &server{bin: findPostgres(t), dir: box.dir, owner: box.owner, data: "data", port: freePort(t), password: rand.Text()}
	must(t, os.WriteFile(box.path("password"), []byte(s.password), 0o644)) // dir is private
	must(t, s.run("initdb", "-D", s.data, "-U", "admin", "--auth=scram-sha-256", "--pwfile=password",
		"--encoding=UTF8", "--no-locale", "--no-sync"))
	t.Cleanup(s.crash)
	must(t, s.start())
	return s
}

// findPostgres returns the directory of the server programs.
func findPostgres(t testing.TB) string {
	t.Helper()
	if path, err := exec.LookPath("initdb"); err == nil {
		path, err = filepath.EvalSymlinks(path) // the PATH may have links to only some programs
		must(t, err)
		return filepath.Dir(path)
	}
	paths, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if len(paths) == 0 {
		t.Fatal("initdb is missing: install the Debian package postgresql")
	}
	return filepath.Dir(paths[len(paths)-1])
}

func (s *server) command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(s.bin, name), args...)
	cmd.Dir = s.dir
	// Pdeathsig stops the server if the test binary dies without cleaning up.
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: s.owner, Pdeathsig: syscall.SIGQUIT}
	return cmd
}

func (s *server) run(name string, args ...string) error {
	if out, err := s.command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", name, err, out)
	}
	return nil
}

// start runs the server with the given options, and waits until it accepts connections.
func (s *server) start(options ...string) error {
	log, err := os.Create(filepath.Join(s.dir, s.data+".log"))
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := s.command("postgres", append([]string{"-D", s.data, "-h", "127.0.0.1", "-p", strconv.Itoa(s.port), "-k", ""}, options...)...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return err
	}
	exited := make(chan struct{})
	s.process, s.exited = cmd.Process, exited
	go func() {
		cmd.Wait()
		close(exited)
	}()

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for {
		conn, err := pgx.Connect(ctx, s.url())
		if err == nil {
			return conn.Close(ctx)
		}
		select {
		case <-time.After(20 * time.Millisecond):
			continue
		case <-exited:
		case <-ctx.Done():
		}
		out, _ := os.ReadFile(log.Name())
		return fmt.Errorf("postgres did not start: %w\n%s", err, out)
	}
}

// crash stops the server without a checkpoint, so that the next start replays the log.
func (s *server) crash() {
	if s.process != nil {
		s.process.Signal(syscall.SIGQUIT)
		<-s.exited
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
