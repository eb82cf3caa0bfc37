//go:build (mysql || vitess) && linux

package stores_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/go-sql-driver/mysql"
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
	initializeMySQL(t, box, "data")
	return startMySQLServer(t, box, "mysqld", "--mysqlx=0")
}

// initializeMySQL creates a data directory.
func initializeMySQL(t testing.TB, box sandbox, data string, options ...string) {
	t.Helper()
	// Debian's mysqld is a link to MariaDB.
	version, err := exec.Command("mysqld", "--no-defaults", "--version").Output()
	if err != nil || bytes.Contains(version, []byte("MariaDB")) {
		t.Fatal("MySQL's mysqld is not first on the PATH: install conda-forge's mysql-server")
	}
	args := []string{"--no-defaults", "--initialize-insecure", "--datadir=" + box.path(data)}
	must(t, box.run("mysqld", append(args, options...)...))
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
	must(t, box.run("mariadb-install-db", "--no-defaults", "--datadir="+box.path("data"), "--skip-test-db", "--skip-name-resolve"))
	s := startMySQLServer(t, box, program)
	s.mariaDB = true
	return s
}

// startMySQLServer starts a server on loopback, and creates its database and its user.
func startMySQLServer(t testing.TB, box sandbox, program string, options ...string) *mysqlServer {
	t.Helper()
	s := &mysqlServer{endpoint: endpoint{port: freePort(t), password: rand.Text(), database: "app"}}
	s.daemon = box.newDaemon(t, "server", program, append(mysqldArgs(box, "data", s.port), options...)...)
	setup := fmt.Sprintf(`CREATE DATABASE app;
		CREATE USER admin IDENTIFIED BY '%s';
		GRANT ALL ON *.* TO admin WITH GRANT OPTION;
		`, s.password)
	must(t, os.WriteFile(box.path("setup.sql"), []byte(setup), 0o644)) // the directory is private
	must(t, s.start("--init-file="+box.path("setup.sql")))
	return s
}

// mysqldArgs returns the arguments that every server needs.
func mysqldArgs(box sandbox, data string, port int) []string {
	return []string{
		"--no-defaults", "--datadir=" + box.path(data), "--socket=" + box.path(data+".sock"), "--pid-file=" + box.path(data+".pid"),
		"--bind-address=127.0.0.1", fmt.Sprint("--port=", port), "--skip-name-resolve", "--max-connections=500",
	}
}

// start runs the server with the given options, and waits until it accepts connections.
func (s *mysqlServer) start(options ...string) error {
	if err := s.spawn(options...); err != nil {
		return err
	}
	return s.await(s.probe)
}
