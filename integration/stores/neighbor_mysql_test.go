//go:build mysql && linux

package stores_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/mysqlstore"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/go-sql-driver/mysql"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/mysqldialect"
	gormmysql "gorm.io/driver/mysql"
)

func TestMySQLNeighbor(t *testing.T) {
	eachMySQL(t, func(t *testing.T, s *mysqlServer) {
		t.Run("sender", func(t *testing.T) { checkMySQLSender(t, s) })
		t.Run("shared connection", func(t *testing.T) { checkMySQLSharedConnection(t, s) })
		t.Run("backup", func(t *testing.T) { checkMySQLBackup(t, s) })
		t.Run("locked row", func(t *testing.T) { checkMySQLLockedRow(t, s) })
		t.Run("rejectReadOnly", func(t *testing.T) { checkMySQLRejectReadOnly(t, s) })
		t.Run("broken schema", func(t *testing.T) {
			db := s.open(t)
			store := mysqlTable(t, db, "broken")
			must(t, store.EnableDocuments(t.Context()))
			checkBrokenSchema(t, store, db,
				`CREATE TRIGGER broken AFTER INSERT ON broken_docs FOR EACH ROW INSERT INTO audit (id) VALUES (1)`,
				`CREATE TABLE audit (other INT NOT NULL)`,
				`ALTER TABLE audit ADD id INT`,
				`DROP TABLE broken_docs`)
		})
	})
}

func checkMySQLSender(t *testing.T, s *mysqlServer) {
	admin := s.open(t)
	wantUnavailable(t, errorOf(mysqlstore.NewEnqueuer(t.Context(), admin, mysqlstore.Config{})))
	store := mysqlTable(t, admin, "")
	must(t, errorOf(store.Swap(t.Context(), "$store", "id", 0, []byte("AAAAAAAA")))) // as the first host does
	runStatements(t, admin, `CREATE USER sender IDENTIFIED BY '`+s.password+`';
		GRANT SELECT ON clusterluck_entities TO sender; GRANT INSERT ON clusterluck_entities_queue TO sender`)
	db := s.open(t, func(c *mysql.Config) { c.User = "sender" })
	sender, err := mysqlstore.NewEnqueuer(t.Context(), db, mysqlstore.Config{})
	must(t, err)
	checkLibraries(t, store, sender, bun.NewDB(db, mysqldialect.New()), gormmysql.New(gormmysql.Config{Conn: db}))
	checkBulkStatements(t, sender, admin, 11)
}

// checkMySQLSharedConnection changes the database and the settings of the only connection, after each New.
func checkMySQLSharedConnection(t *testing.T, s *mysqlServer) {
	execute(t, s.open(t), `CREATE DATABASE tenant`)
	tables := 0
	storetest.Conformance(t, func(t *testing.T) entity.Store {
		tables++
		db := s.open(t)
		db.SetMaxOpenConns(1)
		store := mysqlTable(t, db, fmt.Sprint("shared", tables))
		runStatements(t, db, `USE tenant; SET SESSION wait_timeout = 77, lock_wait_timeout = 78, innodb_lock_wait_timeout = 79`)
		must(t, store.EnableDocuments(t.Context()))
		var kept bool
		must(t, db.QueryRow(`SELECT @@wait_timeout = 77 AND @@lock_wait_timeout = 78 AND @@innodb_lock_wait_timeout = 79 AND DATABASE() = 'tenant'
			AND NOT EXISTS (SELECT 1 FROM information_schema.tables WHERE table_schema = 'tenant')`).Scan(&kept))
		if !kept {
			t.Error("the store has changed the application's session or its database")
		}
		return store
	})
}

// checkMySQLBackup blocks writes or their commits for several lock timeouts. Each must take effect once.
func checkMySQLBackup(t *testing.T, s *mysqlServer) {
	ctx, db := t.Context(), s.open(t)
	store := mysqlTable(t, db, "backup")
	swap(t, store, 0, "first")
	begin, end := `FLUSH TABLES WITH READ LOCK`, `UNLOCK TABLES`
	if s.mariaDB {
		begin, end = `BACKUP STAGE START; BACKUP STAGE BLOCK_COMMIT`, `BACKUP STAGE END`
	}
	backup, err := db.Conn(ctx)
	must(t, err)
	defer backup.Close()
	runStatements(t, backup, begin)
	results := make(chan error, 2)
	go func() { results <- greet.Enqueue(ctx, store, "key", "") }()
	go func() { results <- errorOf(store.Swap(ctx, "kind", "key", 1, []byte("second"))) }()
	<-time.After(3 * time.Second)
	runStatements(t, backup, end)
	must(t, <-results)
	must(t, <-results)
	wantMessages(t, store, 1)
	wantState(t, store, "second", 2)
}

// checkMySQLLockedRow sends a write that has its batch to itself.
func checkMySQLLockedRow(t *testing.T, s *mysqlServer) {
	db := s.open(t)
	store := mysqlTable(t, db, "lone")
	swap(t, store, 0, "first")
	tx, err := db.Begin()
	must(t, err)
	defer tx.Rollback()
	runStatements(t, tx, `SELECT version FROM lone FOR UPDATE`)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	wantError(t, errorOf(store.Swap(ctx, "kind", "key", 1, []byte("second"))), "a lock on the table lone")
}

// checkMySQLRejectReadOnly uses the parameter that the driver recommends for Aurora. It hides the server's error.
func checkMySQLRejectReadOnly(t *testing.T, s *mysqlServer) {
	admin := s.open(t)
	runStatements(t, admin, `CREATE USER plain IDENTIFIED BY '`+s.password+`'; GRANT ALL ON app.* TO plain`)
	store := mysqlTable(t, s.open(t, interpolate, func(c *mysql.Config) { c.User, c.RejectReadOnly = "plain", true }), "rejecting")
	swap(t, store, 0, "first")
	execute(t, admin, `SET GLOBAL read_only = 1`)
	defer execute(t, admin, `SET GLOBAL read_only = 0`)
	wantUnavailable(t, errorOf(store.Swap(t.Context(), "kind", "key", 1, []byte("lost"))))
}
