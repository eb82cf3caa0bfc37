//go:build mysql && linux

package stores_test

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
)

func TestMySQLRestoreFollowsThePage(t *testing.T) {
	eachMySQL(t, func(t *testing.T, s *mysqlServer) {
		dump, client := "mysqldump", "mysql"
		backup := manualBlock(t, "sh", "mysqldump")
		if s.mariaDB {
			dump, client = "mariadb-dump", "mariadb"
			backup = strings.Replace(backup, " --set-gtid-purged=OFF", "", 1)
		}
		// The page leaves the connection to an option file. These shell functions take its place.
		options := fmt.Sprint("--no-defaults --host=127.0.0.1 --user=admin --port=", s.port)
		functions := fmt.Sprintf(`
			mysqldump() { command %s %s "$@"; }
			mysql() { command %s %s "$@"; }
			`, dump, options, client, options)
		dir := t.TempDir()
		run := func(script string) {
			runScript(t, dir, functions+script, "DATABASE="+s.database, "MYSQL_PWD="+s.password)
		}

		db := s.open(t)
		store := mysqlTable(t, db, "")
		must(t, store.EnableDocuments(t.Context()))
		checkRestore(t, store, func() { run(backup) }, func() fullStore {
			run(manualBlock(t, "sh", `mysql "$DATABASE"`))
			execute(t, db, manualBlock(t, "sql", "UPDATE clusterluck_entities SET version = GREATEST"))
			return mysqlTable(t, db, "")
		})
	})
}

func TestMySQLSubscriptionsExample(t *testing.T) {
	eachMySQL(t, func(t *testing.T, s *mysqlServer) {
		cmd := exec.Command("go", "test", "-count=1", "-v", "-run", "TestRun", ".", "-mysql", s.config().FormatDSN())
		cmd.Dir = "../../examples/subscriptions"
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("the example's test did not pass: %v\n%s", err, out)
		}
		var customers int
		must(t, s.open(t).QueryRow(`SELECT count(*) FROM customers`).Scan(&customers))
		if customers == 0 {
			t.Error("the example's test did not use the server")
		}
	})
}
