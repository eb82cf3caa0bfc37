//go:build mysql && linux

package stores_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/mysqlstore"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/go-sql-driver/mysql"
)

func TestMySQLStore(t *testing.T) {
	eachMySQL(t, func(t *testing.T, s *mysqlServer) {
		for name, check := range map[string]func(*testing.T, *mysqlServer){
			"application tables":    checkMySQLTables,
			"unsafe settings":       checkMySQLSettings,
			"unusual sessions":      checkMySQLSessions,
			"replica":               checkMySQLReplica,
			"privileges":            checkMySQLPrivileges,
			"locks":                 checkMySQLLocks,
			"cut off before COMMIT": checkMySQLAbandonedLocks,
			"shared updates":        checkMySQLSharedUpdates,
			"rows read":             checkMySQLRowsRead,
		} {
			t.Run(name, func(t *testing.T) { check(t, s) })
		}
	})
}

func mysqlTable(t *testing.T, db *sql.DB, table string) *mysqlstore.Store {
	t.Helper()
	store, err := mysqlstore.New(t.Context(), db, mysqlstore.Config{Table: table})
	must(t, err)
	return store
}

func checkMySQLTables(t *testing.T, s *mysqlServer) {
	db := s.open(t)
	store := mysqlTable(t, db, "")
	checkEnqueueInTransactions(t, store, db)
	checkRejectedDocuments(t, store, db,
		`ALTER TABLE clusterluck_entities_docs ADD name VARCHAR(32) AS (JSON_VALUE(doc, '$.name')), ADD UNIQUE (name)`,
		`ALTER TABLE clusterluck_entities_docs ADD CHECK (JSON_VALUE(doc, '$.name') <> 'dangling')`,
		`CREATE TRIGGER refuse AFTER INSERT ON clusterluck_entities_docs FOR EACH ROW
			IF JSON_VALUE(new.doc, '$.name') = 'refused' THEN SIGNAL SQLSTATE '45000'; END IF`)
	checkCopyOfDocuments(t, mysqlTable(t, db, "destination"))

	// Each copy verifies every row.
	commit(t, store, entity.Commit{Key: "deleted", SetAlarm: true, Alarm: time.Date(9000, 1, 2, 3, 4, 5, 1000, time.UTC)})
	file, _ := openSQLite(t, newFile(t))
	for _, c := range []entity.CopyConfig{{From: store, To: file}, {From: file, To: mysqlTable(t, db, "back")}} {
		got, err := entity.CopyStore(t.Context(), c)
		if want := (entity.CopyStats{States: 38, Deleted: 1, Messages: 2, Alarms: 1}); err != nil || got != want {
			t.Errorf("copied %v with error %v, want %v", got, err, want)
		}
	}
}

func checkMySQLSettings(t *testing.T, s *mysqlServer) {
	admin := s.open(t)
	admin.SetMaxOpenConns(1) // its session keeps the safe values
	refused := func(want string, adjust ...func(*mysql.Config)) {
		t.Helper()
		_, err := mysqlstore.New(t.Context(), s.open(t, adjust...), mysqlstore.Config{Table: "unsafe"})
		wantError(t, err, want)
		if errors.Is(err, entity.ErrStore) {
			t.Errorf("%v: a service would wait for the setting to change", err)
		}
	}
	unsafe := map[string]string{
		"innodb_flush_log_at_trx_commit": "2", "max_allowed_packet": "4194304", "autocommit": "0", "completion_type": "CHAIN", "sql_select_limit": "1000",
	}
	if s.mariaDB {
		unsafe["tx_isolation"], unsafe["sql_mode"] = "'READ-UNCOMMITTED'", "EMPTY_STRING_IS_NULL"
	} else {
		unsafe["transaction_isolation"], unsafe["sync_binlog"] = "'READ-UNCOMMITTED'", "0"
	}
	for name, value := range unsafe {
		execute(t, admin, `SET GLOBAL `+name+` = `+value)
		refused(strings.TrimPrefix(name, "tx") + " is ")
		execute(t, admin, `SET GLOBAL `+name+` = DEFAULT`)
	}
	refused("character_set_client", func(c *mysql.Config) { c.Collation = "latin1_swedish_ci" })
	refused("selects no database", func(c *mysql.Config) { c.DBName = "" })
	mysqlTable(t, admin, "unsafe")
	execute(t, admin, `ALTER TABLE unsafe_requests ENGINE = MyISAM`)
	refused("unsafe_requests: its ENGINE is MyISAM")
	execute(t, admin, `ALTER TABLE unsafe_queue ENGINE = MyISAM`)
	refused("unsafe_queue: its ENGINE is MyISAM")
	execute(t, admin, `ALTER TABLE unsafe DROP deleted`)
	refused("Unknown column 'deleted'")
}

// checkMySQLSessions uses the settings that the store must tolerate, and expects to get them back.
func checkMySQLSessions(t *testing.T, s *mysqlServer) {
	isolation := map[bool]string{false: "transaction_isolation", true: "tx_isolation"}[s.mariaDB]
	unusual := func(c *mysql.Config) {
		c.InterpolateParams, c.ClientFoundRows, c.ParseTime = true, true, true
		c.Params = map[string]string{
			"sql_mode": "'ANSI,NO_BACKSLASH_ESCAPES,HIGH_NOT_PRECEDENCE'", "time_zone": "'-09:30'", "sql_safe_updates": "1",
			isolation: "'SERIALIZABLE'", "wait_timeout": "999",
		}
	}
	db := s.open(t, unusual)
	tables := 0
	storetest.Conformance(t, func(t *testing.T) entity.Store {
		tables++
		return mysqlTable(t, db, fmt.Sprint("unusual", tables))
	})

	db.SetMaxOpenConns(1)
	_, now, err := mysqlTable(t, db, "unusual").Upcoming(t.Context(), entity.QueueQuery{})
	if err != nil || time.Since(now).Abs() > time.Hour {
		t.Errorf("got the time %v and error %v", now, err)
	}
	var restored bool
	must(t, db.QueryRow(`SELECT @@autocommit AND @@wait_timeout = 999 AND @@innodb_lock_wait_timeout = 50 AND @@`+isolation+` = 'SERIALIZABLE'`).Scan(&restored))
	if !restored {
		t.Error("the connection has kept the store's settings")
	}
}

// checkMySQLReplica demotes the server. Its user has the privilege to write nevertheless.
func checkMySQLReplica(t *testing.T, s *mysqlServer) {
	ctx, db := t.Context(), s.open(t)
	store := mysqlTable(t, db, "demoted")
	swap(t, store, 0, "state")
	execute(t, db, `SET GLOBAL read_only = 1`)
	_, _, pollErr := store.Upcoming(ctx, entity.QueueQuery{})
	wantError(t, pollErr, "read_only")
	wantError(t, errorOf(store.Fetch(ctx, "kind", "missing")), "read_only")
	wantError(t, greet.Enqueue(ctx, store, "key", ""), "read_only")
	for _, err := range []error{
		errorOf(store.Swap(ctx, "kind", "key", 1, []byte("lost"))),
		errorOf(store.Swap(ctx, "kind", "new", 0, []byte("lost"))),
		errorOf(store.Swap(ctx, "kind", "not replicated yet", 1, []byte("lost"))),
		errorOf(mysqlstore.New(ctx, db, mysqlstore.Config{Table: "demoted"})),
	} {
		if outcomeOf(err) != "failed" {
			t.Errorf("got error %v, want ErrStore", err)
		}
	}
	// Sealing a replica would make it differ from its primary.
	source, err := mysqlstore.New(ctx, db, mysqlstore.Config{Table: "demoted", AllowReadOnly: true})
	if err == nil {
		wantUnsealedCopy(t, source)
	}
	execute(t, db, `SET GLOBAL read_only = 0`)
	must(t, err)
	swap(t, store, 1, "promoted")
}

func checkMySQLPrivileges(t *testing.T, s *mysqlServer) {
	admin := s.open(t)
	swap(t, mysqlTable(t, admin, "granted"), 0, "state")
	as := func(user, privileges string) *sql.DB {
		execute(t, admin, `CREATE USER `+user+` IDENTIFIED BY '`+s.password+`'`)
		execute(t, admin, `GRANT `+privileges+` ON app.* TO `+user)
		return s.open(t, func(c *mysql.Config) { c.User = user })
	}
	reader := as("reader", "SELECT")
	wantError(t, errorOf(mysqlstore.New(t.Context(), reader, mysqlstore.Config{Table: "granted"})), "command denied")
	source, err := mysqlstore.New(t.Context(), reader, mysqlstore.Config{Table: "granted", AllowReadOnly: true})
	must(t, err)
	wantUnsealedCopy(t, source)

	store := mysqlTable(t, as("writer", "SELECT, INSERT, UPDATE, DELETE"), "granted")
	swap(t, store, 1, "updated")
	wantError(t, store.EnableDocuments(t.Context()), "CREATE command denied")

	// The reader cannot seal the source, but must not overlook an open transaction.
	tx, err := admin.Begin()
	must(t, err)
	defer tx.Rollback()
	must(t, greet.Enqueue(t.Context(), store.InTx(tx), "open", ""))
	if got, err := entity.CopyStore(t.Context(), entity.CopyConfig{From: source, To: storetest.NewMemory(), StoreTimeout: 5 * time.Second}); err == nil {
		t.Errorf("the copy has succeeded with %v", got)
	}
}

// checkMySQLLocks holds locks for ten times the store's lock timeout. They must delay only their own keys.
func checkMySQLLocks(t *testing.T, s *mysqlServer) {
	db := s.open(t)
	store := mysqlTable(t, db, "locked")
	const keys = 24
	commits := make([]entity.Commit, keys)
	tx, err := db.Begin()
	must(t, err)
	defer tx.Rollback()
	for i := range commits {
		c := entity.Commit{Kind: "kind", Key: fmt.Sprint(i), State: []byte{1}, SetAlarm: true, Alarm: time.Now()}
		id := sha256.Sum256([]byte("\x00\x00\x00\x00\x00\x00\x00\x04kind" + c.Key))
		if i%4 != 1 {
			c.Old = commit(t, store, c)
		}
		switch i % 4 {
		case 1:
			_, err = tx.Exec("INSERT INTO locked (id, kind_id, kind, `key`, version, state, meta) VALUES (?, '', '', '', 1, '', '')", id[:])
		case 2:
			_, err = tx.Exec(`UPDATE locked SET meta = 'x' WHERE id = ?`, id[:])
			c.SetAlarm = false
		case 3:
			_, err = tx.Exec(`UPDATE locked_queue SET attempts = 1 WHERE id = ?`, hex.EncodeToString(id[:]))
		}
		must(t, err)
		c.Alarm = time.Time{}
		commits[i] = c
	}
	errs := make([]error, keys)
	held := time.After(10 * time.Second)
	var blocked, free sync.WaitGroup
	for i, c := range commits {
		group := &blocked
		if i%4 == 0 {
			group = &free
		}
		group.Go(func() { _, errs[i] = store.Commit(t.Context(), c) })
	}
	free.Wait()
	<-held
	must(t, tx.Rollback())
	blocked.Wait()
	must(t, errors.Join(errs...))
}

// checkMySQLAbandonedLocks cuts off a host that holds a lock. By default, the server would keep it for 8 hours.
func checkMySQLAbandonedLocks(t *testing.T, s *mysqlServer) {
	var armed atomic.Bool
	dropped := make(chan struct{})
	cutOff := mysqlTable(t, s.open(t, func(c *mysql.Config) {
		c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			return commitDropper{conn, &armed, dropped}, err
		}
	}), "abandoned")
	other := mysqlTable(t, s.open(t), "abandoned")
	armed.Store(true)
	result := make(chan error, 1)
	go func() { result <- errorOf(cutOff.Swap(t.Context(), "kind", "key", 0, []byte("lost"))) }()
	select {
	case <-dropped:
	case err := <-result:
		t.Fatalf("got error %v before the COMMIT", err)
	}
	eventually(t, 2*time.Minute, func() error { return errorOf(other.Swap(t.Context(), "kind", "key", 0, []byte("kept"))) })
	if err := <-result; outcomeOf(err) != "unknown" {
		t.Errorf("got error %v, want an unknown outcome", err)
	}
	wantState(t, other, "kept", 1)
}

// A commitDropper loses one COMMIT once it is armed.
type commitDropper struct {
	net.Conn
	armed   *atomic.Bool
	dropped chan struct{}
}

func (c commitDropper) Write(packet []byte) (int, error) {
	if bytes.HasSuffix(packet, []byte("COMMIT")) && c.armed.CompareAndSwap(true, false) {
		close(c.dropped)
		return len(packet), nil
	}
	return c.Conn.Write(packet)
}

// checkMySQLRowsRead counts rows in place of pages, because the server counts only rows for each session.
func checkMySQLRowsRead(t *testing.T, s *mysqlServer) {
	db := s.open(t)
	db.SetMaxOpenConns(1)
	store := mysqlTable(t, db, "large")
	var rows entity.Rows
	later := time.Now().AddDate(1, 0, 0)
	for i := range 5000 {
		rows.Records = append(rows.Records, entity.StoredRecord{Kind: "other", Key: fmt.Sprint(i), State: []byte{1}, Version: 1})
		rows.Queue = append(rows.Queue, entity.Message{Kind: "kind", Key: fmt.Sprint(i), Created: later, Due: later})
	}
	must(t, store.WriteRows(t.Context(), rows))
	status := map[bool]string{false: "performance_schema", true: "information_schema"}[s.mariaDB] + ".session_status"
	total := func() (n int) {
		must(t, db.QueryRow(`SELECT CAST(SUM(variable_value) AS SIGNED) FROM `+status+` WHERE variable_name LIKE 'Handler_read%'`).Scan(&n))
		return n
	}
	checkPages(t, store, func(f func()) int {
		first, before := total(), total()
		f()
		return total() - before - (before - first) // the count reads rows too
	})
}
