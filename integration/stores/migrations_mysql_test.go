//go:build mysql && linux

package stores_test

import (
	"database/sql"
	"fmt"
	"testing"

	"github.com/clusterluck/clusterluck/membership/entity/mysqlstore"
	"github.com/go-sql-driver/mysql"
)

func mysqlTarget(t *testing.T, s *mysqlServer) migrationTarget {
	const ours = ` WHERE table_schema = DATABASE() AND table_name LIKE 'clusterluck%' AND table_name NOT LIKE '%docs'`
	admin, databases := s.open(t), 0
	return migrationTarget{
		driver:     "mysql",
		migrations: mysqlstore.Migrations,
		create: func(t *testing.T) (*sql.DB, string) {
			databases++
			e := s.endpoint
			e.database = fmt.Sprint("db", databases)
			execute(t, admin, `CREATE DATABASE `+e.database)
			config := e.config()
			config.ParseTime = true // for the table of goose
			return e.open(t, func(c *mysql.Config) { c.MultiStatements = true }), config.FormatDSN()
		},
		open:    func(t *testing.T, db *sql.DB) fullStore { return mysqlTable(t, db, "") },
		migrate: func(db *sql.DB) error { return mysqlstore.Migrate(t.Context(), db, mysqlstore.Config{}) },
		catalog: `SELECT CAST(CONCAT_WS(' ', table_name, ordinal_position, column_name, column_type, is_nullable, column_default) AS BINARY)
			FROM information_schema.columns` + ours + ` UNION ALL
			SELECT CAST(CONCAT_WS(' ', table_name, index_name, seq_in_index, column_name) AS BINARY)
			FROM information_schema.statistics` + ours + ` ORDER BY 1`,
	}
}

func TestMySQLMigrations(t *testing.T) {
	eachMySQL(t, func(t *testing.T, s *mysqlServer) {
		m := mysqlTarget(t, s)
		checkMigrations(t, m, "empty", "released", "current")
		t.Run("copy", func(t *testing.T) { checkCopyOfStatuses(t, m) })
		t.Run("online", func(t *testing.T) {
			checkOnlineMigration(t, m, `SELECT 1 FROM information_schema.processlist WHERE state LIKE '%metadata lock'`)
		})
		t.Run("a restricted user keeps working", func(t *testing.T) {
			owner := s.open(t, func(c *mysql.Config) { c.MultiStatements = true })
			m.createReleased(t, owner)
			execute(t, owner, `CREATE USER host IDENTIFIED BY '`+s.password+`';
				GRANT SELECT, INSERT, UPDATE, DELETE ON clusterluck_entities TO host;
				GRANT SELECT, INSERT, UPDATE, DELETE ON clusterluck_entities_queue TO host`)
			host := s.open(t, func(c *mysql.Config) { c.User = "host" })
			wantError(t, m.migrate(host), "ALTER command denied")
			must(t, greet.Enqueue(t.Context(), m.open(t, host), "before", ""))
			must(t, m.migrate(owner))
			store := m.open(t, host)
			must(t, greet.Enqueue(t.Context(), store, "after", ""))
			wantMessages(t, store, 2)
		})
	})
}

func TestMySQLFixturesOpen(t *testing.T) {
	checkFixtures(t, mysqlTarget(t, newMySQL(t)), "mysql.sql")
}
