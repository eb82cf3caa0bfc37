//go:build (mysql || vitess) && linux

package stores_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"os/exec"
	"strconv"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/clusterluck/clusterluck/internal/testenv/dbserver"
	"github.com/clusterluck/clusterluck/internal/testenv/proc"
)

// An endpoint is the address of a database that speaks MySQL's protocol.
type endpoint struct {
	port               int
	password, database string
}

func (e endpoint) config() *mysql.Config {
	c := mysql.NewConfig()
	c.Net, c.Addr = "tcp", loopback(e.port)
	c.User, c.Passwd, c.DBName = "admin", e.password, e.database
	c.Logger = &mysql.NopLogger{} // it would print every broken connection
	return c
}

// open returns a new connection pool. The functions adjust its configuration.
func (e endpoint) open(t testing.TB, adjust ...func(*mysql.Config)) *sql.DB {
	t.Helper()
	config := e.config()
	for _, f := range adjust {
		f(config)
	}
	connector, err := mysql.NewConnector(config)
	must(t, err)
	db := sql.OpenDB(connector)
	db.SetMaxIdleConns(16)
	t.Cleanup(func() { db.Close() })
	return db
}

// probe runs a query on a new connection.
func (e endpoint) probe(ctx context.Context) error {
	connector, err := mysql.NewConnector(e.config())
	if err != nil {
		return err
	}
	db := sql.OpenDB(connector)
	defer db.Close()
	_, err = db.ExecContext(ctx, "SHOW TABLES")
	return err
}

// A mysqlServer is a MySQL or MariaDB server that belongs to one test.
type mysqlServer struct {
	*daemon
	endpoint
	mariaDB bool
}

// eachMySQL runs f with a new server of each engine.
func eachMySQL(t *testing.T, f func(*testing.T, *mysqlServer)) {
	t.Run("MySQL", func(t *testing.T) { f(t, newMySQL(t)) })
	t.Run("MariaDB", func(t *testing.T) { f(t, newMariaDB(t)) })
}

func newMySQL(t testing.TB) *mysqlServer {
	t.Helper()
	box := newSandbox(t)
	must(t, box.InitMySQL("data"))
	return startMySQLServer(t, box, "mysqld", "--mysqlx=0")
}

func newMariaDB(t testing.TB) *mysqlServer {
	t.Helper()
	program, err := exec.LookPath("mariadbd")
	if err != nil {
		program, err = exec.LookPath("/usr/sbin/mariadbd")
	}
	if err != nil {
		t.Fatal("mariadbd is missing: install the Debian package mariadb-server-core")
	}
	box := newSandbox(t)
	must(t, box.Run("mariadb-install-db", "--no-defaults", "--datadir="+box.Path("data"), "--skip-test-db", "--skip-name-resolve"))
	s := startMySQLServer(t, box, program)
	s.mariaDB = true
	return s
}

// startMySQLServer starts a server on loopback, and creates its database and its user.
func startMySQLServer(t testing.TB, box dbserver.Sandbox, program string, options ...string) *mysqlServer {
	t.Helper()
	s := &mysqlServer{port: proc.ReservePort(t), password: rand.Text(), database: "app"}
	s.daemon = newDaemon(t, box, program, append(box.MySQLArgs("data", strconv.Itoa(s.port)), options...)...)
	setup, err := box.MySQLSetup(s.database, s.password)
	must(t, err)
	must(t, s.start(setup))
	return s
}

// start runs the server with the given options, and waits until it accepts connections.
func (s *mysqlServer) start(options ...string) error {
	if err := s.spawn(options...); err != nil {
		return err
	}
	return s.await(s.probe)
}
