//go:build mysql && linux

package stores_test

import (
	"database/sql"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"
)

// runPage runs a command of the manual in dir.
func (s *mysqlServer) runPage(t *testing.T, dir, user, database, prefix string) {
	dump, client := "mysqldump", "mysql"
	script := manualBlock(t, "sh", prefix)
	if s.mariaDB {
		dump, client = "mariadb-dump", "mariadb"
		script = strings.Replace(script, " --set-gtid-purged=OFF", "", 1)
	}
	// The page leaves the connection to an option file. These shell functions take its place.
	options := fmt.Sprint("--no-defaults --host=127.0.0.1 --user=", user, " --port=", s.port)
	functions := fmt.Sprintf(`
		mysqldump() { command %s %s "$@"; }
		mysql() { command %s %s "$@"; }
		`, dump, options, client, options)
	runScript(t, dir, functions+script, "DATABASE="+database, "MYSQL_PWD="+s.password)
}

func TestMySQLRestoreFollowsThePage(t *testing.T) {
	eachMySQL(t, func(t *testing.T, s *mysqlServer) {
		dir, db := t.TempDir(), s.open(t)
		store := mysqlTable(t, db, "")
		must(t, store.EnableDocuments(t.Context()))
		checkRestore(t, store, func() { s.runPage(t, dir, "admin", s.database, "mysqldump") }, func() fullStore {
			s.runPage(t, dir, "admin", s.database, `mysql "$DATABASE"`)
			execute(t, db, manualBlock(t, "sql", "UPDATE clusterluck_entities SET version = GREATEST"))
			return mysqlTable(t, db, "")
		})
	})
}

func TestMySQLBackupGuide(t *testing.T) {
	eachMySQL(t, func(t *testing.T, s *mysqlServer) {
		admin := s.open(t)
		execute(t, admin, fmt.Sprintf(`CREATE USER keeper IDENTIFIED BY '%s', app IDENTIFIED BY '%[1]s'`, s.password))
		checkBackupGuide(t, func(name string) guideDatabase {
			execute(t, admin, `CREATE DATABASE `+name)
			execute(t, admin, `GRANT ALL ON `+name+`.* TO keeper`)
			execute(t, admin, `GRANT SELECT, INSERT, UPDATE, DELETE ON `+name+`.* TO app`)
			owner := s.open(t, func(c *mysql.Config) { c.User, c.DBName = "keeper", name })
			host := s.config()
			host.User, host.DBName = "app", name
			return guideDatabase{
				owner:    owner,
				hostArgs: []string{"-driver", "mysql", "-store", host.FormatDSN()},
				create:   func() { must(t, mysqlTable(t, owner, "").EnableDocuments(t.Context())) },
				backUp:   func(dir string) { s.runPage(t, dir, "keeper", name, "mysqldump") },
				restore: func(dir string) {
					s.runPage(t, dir, "keeper", name, `mysql "$DATABASE"`)
					execute(t, owner, manualBlock(t, "sql", "UPDATE clusterluck_entities SET version = GREATEST"))
				},
			}
		})
	})
}

func TestMySQLCopyFailsBesideAnOpenEnqueue(t *testing.T) {
	eachMySQL(t, func(t *testing.T, s *mysqlServer) {
		db := s.open(t)
		for _, table := range []string{"hosted", "unhosted"} {
			from := mysqlTable(t, db, table)
			if table == "hosted" {
				must(t, errorOf(from.Swap(t.Context(), "$store", "id", 0, []byte("AAAAAAAA"))))
			}
			tx, err := db.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelReadCommitted})
			must(t, err)
			checkCopyBesideAnOpenEnqueue(t, from, from.In(tx))
			must(t, tx.Rollback())
		}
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
