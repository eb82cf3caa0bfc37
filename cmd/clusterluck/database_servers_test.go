//go:build (postgres || mysql) && linux

package main

import (
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/internal/testenv/dbserver"
	"github.com/clusterluck/clusterluck/internal/testenv/proc"
	"github.com/clusterluck/clusterluck/membership/entity/mysqlstore"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
)

func TestOperatorNeedsOnlyThePostgresURL(t *testing.T) {
	bin := testenv.Must(dbserver.FindPostgres())
	box, port := newDatabaseSandbox(t)
	if err := box.InitPostgres(bin, "data", databasePassword, "--auth=password"); err != nil {
		t.Fatal(err)
	}
	format := "postgres://%s:%s@127.0.0.1:" + port + "/postgres"
	url := fmt.Sprintf(format, "admin", databasePassword)
	db := startDatabase(t, box.Postgres(bin, "data", port), "pgx", url)

	d := newDesk(t, url)
	testenv.Must(db.Exec(`CREATE TABLE plain (id bytea PRIMARY KEY, kind bytea NOT NULL, key bytea NOT NULL, version bigint NOT NULL, state bytea NOT NULL)`))
	d.run(cli.ExitDegraded, "--database-table public.plain check", "none is registered")
	d.run(cli.ExitNotFound, "--database-table plain_queue check", "has no table")

	d.operate(testenv.Must(pgstore.NewTx(t.Context(), db, pgstore.Config{})))
	testenv.Must(db.Exec("CREATE USER analyst PASSWORD '" + databasePassword + "'"))
	testenv.Must(db.Exec("GRANT SELECT ON ALL TABLES IN SCHEMA public TO analyst"))
	d.checkRoles(format)
	d.checkRoles("user=%s password=%s host=127.0.0.1 dbname=postgres port=" + port)
	d.checkLocks(db, "ROLLBACK", "BEGIN; LOCK TABLE %s", "BEGIN; LOCK TABLE %s IN SHARE MODE")
}

func TestCommandTakesEveryAdvisedPostgresURL(t *testing.T) {
	bin := testenv.Must(dbserver.FindPostgres())
	box, port := newDatabaseSandbox(t)
	if err := box.InitPostgres(bin, "data", databasePassword, "--auth=password"); err != nil {
		t.Fatal(err)
	}
	urlAt := func(port string) string {
		return fmt.Sprintf("postgres://admin:%s@127.0.0.1:%s/postgres?sslmode=disable", databasePassword, port)
	}
	db := startDatabase(t, box.Postgres(bin, "data", port), "pgx", urlAt(port))
	pooler := strconv.Itoa(proc.ReservePort(t))
	startDatabase(t, testenv.Must(box.PgBouncer(pooler, port, databasePassword)), "pgx", urlAt(pooler))

	d := newDesk(t, urlAt(pooler))
	d.operate(testenv.Must(pgstore.NewTx(t.Context(), db, pgstore.Config{})))
	for _, parameters := range []string{
		"binary_parameters=yes", "pool_max_conns=20&pool_max_conn_lifetime=1h", "connect_timeout=30",
		"default_query_exec_mode=exec", "default_query_exec_mode=simple_protocol",
		"statement_cache_capacity=0&description_cache_capacity=0", "x-migrations-table=clusterluck_migrations",
	} {
		d.checkURL(urlAt(port) + "&" + parameters)
		d.checkURL(urlAt(pooler) + "&" + parameters)
	}

	// A program with the defaults of pgx can use such a server.
	testenv.Must(db.Exec("ALTER ROLE admin SET bytea_output = 'escape'"))
	d.checkURL(urlAt(port))
}

func TestOperatorNeedsOnlyTheMySQLURL(t *testing.T) {
	box, port := newDatabaseSandbox(t)
	if err := box.InitMySQL("data"); err != nil {
		t.Fatal(err)
	}
	args := append(box.MySQLArgs("data", port), "--mysqlx=off", testenv.Must(box.MySQLSetup("shop", databasePassword)))
	format := "%s:%s@tcp(127.0.0.1:" + port + ")/shop"
	name := fmt.Sprintf(format, "admin", databasePassword)
	db := startDatabase(t, box.Command("mysqld", args...), "mysql", name)

	d := newDesk(t, name)
	d.operate(testenv.Must(mysqlstore.New(t.Context(), db, mysqlstore.Config{})))
	testenv.Must(db.Exec("CREATE USER analyst IDENTIFIED BY '" + databasePassword + "'"))
	testenv.Must(db.Exec("GRANT SELECT ON shop.* TO analyst"))
	d.checkRoles(format)
	d.checkRoles("mysql://%s:%s@127.0.0.1:" + port + "/shop")
	d.checkURL(name + "?interpolateParams=true")
	d.checkURL("mysql://" + name + "?multiStatements=true&parseTime=true&x-migrations-table=clusterluck_migrations")
	d.checkLocks(db, "UNLOCK TABLES", "LOCK TABLES %s WRITE", "LOCK TABLES %s READ")

	testenv.Must(db.Exec("RENAME TABLE clusterluck_entities_queue TO lost"))
	d.run(cli.ExitFailed, "check", "clusterluck_entities_queue is missing")
}

// checkURL reads the store that operate has left, through another URL.
func (d *desk) checkURL(url string) {
	d.Helper()
	d.run(cli.ExitOK, "entity kinds --database-file "+d.file(url), "delivery is paused")
}

// checkLocks takes locks that keep the command from opening the store. Each has a verb for the table.
func (d *desk) checkLocks(db *sql.DB, unlock string, locks ...string) {
	holder := testenv.Must(db.Conn(d.Context()))
	defer holder.Close()
	for _, table := range []string{"clusterluck_entities", "clusterluck_entities_queue"} {
		for _, lock := range locks {
			testenv.Must(holder.ExecContext(d.Context(), fmt.Sprintf(lock, table)))
			out := d.run(cli.ExitTimeout, "--timeout 5s check", "another session holds a lock on the table")
			if !strings.HasSuffix(out, table) {
				d.Errorf("got %q, want the table %s", out, table)
			}
			testenv.Must(holder.ExecContext(d.Context(), unlock))
		}
	}
}

// checkRoles takes the format of a URL, with verbs for the user and the password.
func (d *desk) checkRoles(format string) {
	members := func(user, password string) string {
		return "members --database-file " + d.file(fmt.Sprintf(format, user, password))
	}
	d.run(cli.ExitOK, members("admin", databasePassword), "c:7022")
	d.run(cli.ExitRefused, members("admin", databasePassword+"-wrong"), "denied access")
	d.run(cli.ExitRefused, members("analyst", databasePassword), "can write the store")
}

func newDatabaseSandbox(t *testing.T) (_ dbserver.Sandbox, port string) {
	dir := testenv.Must(os.MkdirTemp("", "database")) // the server's user cannot enter t.TempDir
	t.Cleanup(func() { os.RemoveAll(dir) })
	return testenv.Must(dbserver.NewSandbox(dir)), strconv.Itoa(proc.ReservePort(t))
}

func startDatabase(t *testing.T, cmd *exec.Cmd, driver, source string) *sql.DB {
	db := testenv.Must(sql.Open(driver, source))
	t.Cleanup(func() { db.Close() })
	t.Cleanup(testenv.Must(dbserver.Start(cmd, db.PingContext)).Kill)
	return db
}
