//go:build mysql && linux

package stores_test

import (
	"crypto/rand"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"
)

func TestMySQLLocks(t *testing.T) {
	const (
		read   = `LOCK TABLES {t} READ`
		write  = `LOCK TABLES {t} WRITE`
		reader = `BEGIN; SELECT 1 FROM {t} LIMIT 1`
		alter  = `ALTER TABLE {t} COMMENT 'altered'`
		create = `UNHEX(LEFT(SHA2(CONCAT(x'0000000000000006', 'create'), 256), 32))`
	)
	gaps := func(filter string) string { return `BEGIN; SELECT size FROM {t} ` + filter + ` FOR UPDATE` }
	rows := func(kind string) string {
		return `SET TRANSACTION ISOLATION LEVEL READ COMMITTED; BEGIN;
			SELECT t.size FROM (SELECT id FROM {t} WHERE kind = '` + kind + `' LIMIT 100) AS ids
			STRAIGHT_JOIN {t} AS t FORCE INDEX (PRIMARY) ON t.id = ids.id FOR UPDATE`
	}
	eachMySQL(t, func(t *testing.T, s *mysqlServer) {
		checkLocks(t, []lockCase{
			{"states read-only", "", read, "", needWrites},
			{"states exclusive", "", write, "", needStates},
			{"states waiting ALTER", "", reader, alter, needStates},
			{"states rows", "", rows("update"), "", "update"},
			{"states gaps", "", gaps(`FORCE INDEX (by_kind) WHERE kind_id = ` + create), "", "create"},
			{"queue read-only", "_queue", read, "", needQueue},
			{"queue exclusive", "_queue", write, "", needQueue},
			{"queue waiting ALTER", "_queue", reader, alter, needQueue},
			{"queue rows", "_queue", rows("alarm"), "", "alarm"},
			{"queue gaps", "_queue", gaps(`FORCE INDEX (by_due) WHERE kind = 'sink'`), "", "send"},
			{"requests read-only", "_requests", read, "", "request"},
			{"requests exclusive", "_requests", write, "", "request"},
			{"requests gaps", "_requests", `BEGIN; SELECT result FROM {t} FOR UPDATE`, "", "request"},
			{"documents read-only", "_docs", read, "", needDocuments},
			{"documents exclusive", "_docs", write, "", needDocuments},
			{"documents waiting ALTER", "_docs", reader, alter, needDocuments},
			{"documents rows", "_docs", rows("document"), "", "document"},
			{"documents gaps", "_docs", gaps(""), "", needDocuments},
		}, s.lockDatabase)
	})
}

func TestMySQLGuidesUnderLoad(t *testing.T) {
	eachMySQL(t, func(t *testing.T, s *mysqlServer) {
		d := s.lockDatabase(t)
		join := manualBlock(t, "sql", "SELECT o.* FROM")
		execute(t, d.admin, `CREATE TABLE orders (id VARCHAR(64) PRIMARY KEY, total INT) CHARACTER SET utf8mb4`)
		checkGuide(t, d, manualBlock(t, "sql", "SET SESSION lock_wait_timeout")+join)

		runStatements(t, d.admin, `INSERT INTO orders SELECT d.key, 0 FROM clusterluck_entities_docs d WHERE kind = 'order';
			ANALYZE TABLE orders, clusterluck_entities_docs`)
		for _, query := range []string{join, `SELECT doc FROM orders o JOIN clusterluck_entities_docs d ON d.order_id = o.id WHERE o.id LIKE '999%'`} {
			var plan string
			must(t, d.admin.QueryRow(`EXPLAIN FORMAT=JSON `+query).Scan(&plan))
			scans := strings.Contains(plan, `"access_type": "ALL"`) || strings.Contains(plan, `"access_type": "index"`)
			if scans || strings.Count(plan, `"access_type"`) != 2 {
				t.Errorf("%s does not use an index for each table:\n%s", query, plan)
			}
		}
	})
}

// lockDatabase gives the store a user of its own, which has the privileges that the manual lists.
func (s *mysqlServer) lockDatabase(t *testing.T) lockDatabase {
	name := "d" + strings.ToLower(rand.Text())
	runStatements(t, s.open(t), `CREATE DATABASE `+name+`; CREATE USER `+name+` IDENTIFIED BY '`+s.password+`';
		GRANT CREATE, SELECT, INSERT, UPDATE, DELETE ON `+name+`.* TO `+name)
	return lockDatabase{
		store:    mysqlTable(t, s.open(t, interpolate, func(c *mysql.Config) { c.User, c.DBName = name, name }), ""),
		admin:    s.open(t, func(c *mysql.Config) { c.DBName = name }),
		sessions: `SELECT COUNT(*) FROM information_schema.processlist WHERE user = '` + name + `'`,
		release:  `ROLLBACK; UNLOCK TABLES`,
	}
}
