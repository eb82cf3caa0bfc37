//go:build postgres && linux

package stores_test

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/jackc/pgx/v5"
)

func TestPostgresConformance(t *testing.T) {
	s := newServer(t)
	for name, adjust := range map[string]func(*pgx.ConnConfig){
		"default":         func(*pgx.ConnConfig) {},
		"repeatable read": setting("default_transaction_isolation", "repeatable read"),
		"serializable":    setting("default_transaction_isolation", "serializable"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := s.open(t, adjust)
			eachStore(t, func(t *testing.T, open opener) {
				storetest.Conformance(t, func(t *testing.T) entity.Store { return open(t, db, newTable()) })
			})
		})
	}
}

func TestPostgresFaultConformance(t *testing.T) {
	s, table := newServer(t), newTable()
	r := newRelay(t, s.port)
	relayed := server{password: s.password, port: r.port}
	storetest.FaultConformance(t, func(t *testing.T) entity.TxStore { return openTx(t, relayed.open(t), table) }, r.breakOpen)
}

func TestPostgresTables(t *testing.T) {
	s := newServer(t)
	db := s.open(t)
	t.Run("concurrent creation", func(t *testing.T) {
		for round := range 20 {
			var wg sync.WaitGroup
			for node := range 8 {
				table := fmt.Sprint([]string{"", "public."}[node%2], "race", round) // two names for one table
				wg.Go(func() {
					if _, err := pgstore.NewTx(t.Context(), db, pgstore.Config{Table: table}); err != nil {
						t.Error(err)
					}
				})
			}
			wg.Wait()
		}
	})
	t.Run("names select separate tables", func(t *testing.T) {
		execute(t, db, `CREATE SCHEMA app`)
		for _, table := range []string{"", "select", "one", "app.one", strings.Repeat("a", 53)} {
			store, err := pgstore.NewTx(t.Context(), db, pgstore.Config{Table: table})
			must(t, err)
			swap(t, store, 0, "in "+table)
			wantState(t, store, "in "+table, 1)
		}
	})
	t.Run("documented schema and privileges", func(t *testing.T) {
		execute(t, db, `CREATE TABLE manual (id bytea PRIMARY KEY, kind bytea NOT NULL, key bytea NOT NULL, version bigint NOT NULL, state bytea NOT NULL);
			INSERT INTO manual VALUES (sha256(int8send(4) || 'kindkey'), 'kind', 'key', 7, 'stored');
			CREATE ROLE app; GRANT SELECT, INSERT, UPDATE ON manual TO app; REVOKE CREATE ON SCHEMA public FROM PUBLIC`)
		store, err := pgstore.OpenStates(t.Context(), s.open(t, setting("role", "app")), pgstore.Config{Table: "manual"})
		must(t, err)
		wantState(t, store, "stored", 7)
		swap(t, store, 7, "updated")
		_, err = store.Swap(t.Context(), "kind", "new", 0, nil)
		must(t, err)
	})
	t.Run("unusable tables", func(t *testing.T) {
		execute(t, db, `CREATE TABLE users (id bigint); CREATE TABLE unindexed (LIKE manual);
			CREATE UNLOGGED TABLE volatile (LIKE manual INCLUDING ALL);
			CREATE TABLE parted (LIKE manual INCLUDING ALL) PARTITION BY HASH (id);
			CREATE UNLOGGED TABLE part PARTITION OF parted FOR VALUES WITH (MODULUS 1, REMAINDER 0)`)
		for table, want := range map[string]string{
			"users": `column "kind" does not exist`, "missing.t": "does not exist",
			"unindexed": "no unique or exclusion constraint", "volatile": "volatile is unlogged", "parted": "part is unlogged",
		} {
			_, err := pgstore.OpenStates(t.Context(), db, pgstore.Config{Table: table})
			wantError(t, err, want)
			_, err = pgstore.NewTx(t.Context(), db, pgstore.Config{Table: table})
			wantError(t, err, want)
		}
	})
}

func TestPostgresFailures(t *testing.T) {
	s := newServer(t)
	eachStore(t, func(t *testing.T, open opener) { // a lost reply
		var link lossyLink
		store := open(t, s.open(t, link.install), newTable())
		for old := range uint64(3) {
			link.lose.Add(1)
			if _, err := store.Swap(t.Context(), "kind", "key", old, []byte("written")); outcomeOf(err) != "unknown" {
				t.Fatalf("got error %v, want an unknown outcome", err)
			}
			wantState(t, store, "written", old+1)
		}
	})
	t.Run("lost reply to a lone commit", func(t *testing.T) {
		var link lossyLink
		store := openTx(t, s.open(t, link.install), newTable())
		var version uint64
		for name, c := range loneCommits() {
			c.Old = version
			link.lose.Add(1)
			if _, err := store.Commit(t.Context(), c); outcomeOf(err) != "unknown" {
				t.Fatalf("%s: got error %v, want an unknown outcome", name, err)
			}
			r, err := store.Fetch(t.Context(), c.Kind, c.Key)
			if err != nil || r.Version <= version {
				t.Fatalf("%s: got version %d and error %v, want more than %d", name, r.Version, err, version)
			}
			version = r.Version
		}
	})
	t.Run("deadline while the row is locked", func(t *testing.T) {
		db := s.open(t)
		store := openPlain(t, db, pgstore.Config{Table: "locked"})
		swap(t, store, 0, "first")
		tx, err := db.Begin()
		must(t, err)
		defer tx.Rollback()
		_, err = tx.Exec(`SELECT FROM locked FOR UPDATE`)
		must(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if _, err := store.Swap(ctx, "kind", "key", 1, nil); !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, entity.ErrConflict) {
			t.Errorf("got error %v, want only DeadlineExceeded", err)
		}
	})
	t.Run("server down", func(t *testing.T) {
		db := s.open(t)
		db.SetMaxIdleConns(0)
		store := newStore(t, db)
		s.crash()
		if _, err := store.Swap(t.Context(), "kind", "key", 0, nil); !errors.Is(err, entity.ErrStore) {
			t.Errorf("got error %v, want ErrStore", err)
		}
		must(t, s.start())
	})
	t.Run("crash", func(t *testing.T) {
		store := newStore(t, s.open(t))
		swap(t, store, 0, "first")
		swap(t, store, 1, "acknowledged")
		s.crash()
		must(t, s.start())
		store.Load(t.Context(), "kind", "key") // discards the broken connection
		wantState(t, store, "acknowledged", 2)
	})
	t.Run("settings that lose commits", func(t *testing.T) {
		_, err := pgstore.NewTx(t.Context(), s.open(t, setting("synchronous_commit", "off")), pgstore.Config{})
		wantError(t, err, "synchronous_commit is off")
		s.crash()
		must(t, s.start("-c", "fsync=off"))
		_, err = pgstore.NewTx(t.Context(), s.open(t), pgstore.Config{})
		wantError(t, err, "fsync is off")
		wantError(t, err, "Config.AllowFsyncOff")
		openTx(t, s.open(t), pgstore.Config{AllowFsyncOff: true})
		_, err = pgstore.NewTx(t.Context(), s.open(t, setting("synchronous_commit", "off")), pgstore.Config{AllowFsyncOff: true})
		wantError(t, err, "synchronous_commit is off")
		s.crash()
		must(t, s.start())
	})
	t.Run("primary becomes a standby", func(t *testing.T) {
		db := s.open(t)
		db.SetMaxIdleConns(0)
		store := openTx(t, db, newTable())
		swap(t, store, 0, "possibly stale")
		s.crash()
		must(t, os.WriteFile(filepath.Join(s.box.Dir, "data", "standby.signal"), nil, 0o666))
		must(t, os.Chmod(filepath.Join(s.box.Dir, "data", "standby.signal"), 0o666)) // whatever the umask
		must(t, s.start())
		for _, key := range []string{"key", "missing"} {
			_, _, err := store.Load(t.Context(), "kind", key)
			wantError(t, err, "standby")
			_, err = store.Fetch(t.Context(), "kind", key)
			wantError(t, err, "standby")
			for _, err := range readTogether(t, store, key, key, "other") {
				wantError(t, err, "standby")
			}
		}
		_, err := store.Swap(t.Context(), "kind", "key", 1, nil)
		if wantError(t, err, "read-only"); !errors.Is(err, entity.ErrStore) {
			t.Errorf("got error %v, want ErrStore", err)
		}
		_, err = pgstore.NewTx(t.Context(), db, pgstore.Config{})
		wantError(t, err, "standby")
	})
}

// A lossyLink breaks connections to the server after a write has committed, and
// before the client has read the reply.
type lossyLink struct {
	lose atomic.Int64 // replies still to lose
	lost atomic.Int64
}

func (l *lossyLink) install(c *pgx.ConnConfig) {
	dial := c.DialFunc
	c.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return lossyConn{conn, l}, nil
	}
}

type lossyConn struct {
	net.Conn
	link *lossyLink
}

func (c lossyConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if lose := c.link.lose.Load(); acknowledgesWrite(b[:n]) && lose > 0 && c.link.lose.CompareAndSwap(lose, lose-1) {
		c.link.lost.Add(1)
		c.Close()
		return 0, io.ErrUnexpectedEOF
	}
	return n, err
}

// acknowledgesWrite reports whether b holds the whole reply to a write that changed a row.
func acknowledgesWrite(b []byte) bool {
	for wrote := false; len(b) >= 5; {
		end := 1 + int(binary.BigEndian.Uint32(b[1:]))
		if end < 5 || end > len(b) {
			break
		}
		switch body := b[5:end]; b[0] {
		case 'D': // only a write returns two columns, and the first lists IDs
			wrote = len(body) > 32 && bytes.HasPrefix(body, []byte{0, 2})
		case 'Z':
			return wrote
		}
		b = b[end:]
	}
	return false
}

var tables atomic.Int64

func newTable() pgstore.Config { return pgstore.Config{Table: fmt.Sprint("entities", tables.Add(1))} }

// newStore returns a store in a new table.
func newStore(t *testing.T, db *sql.DB) entity.Store { return openPlain(t, db, newTable()) }

type opener func(*testing.T, *sql.DB, pgstore.Config) entity.Store

// eachStore runs f with both constructors, whose stores write with different statements.
func eachStore(t *testing.T, f func(*testing.T, opener)) {
	t.Run("OpenStates", func(t *testing.T) { f(t, openPlain) })
	t.Run("NewTx", func(t *testing.T) {
		f(t, func(t *testing.T, db *sql.DB, c pgstore.Config) entity.Store { return openTx(t, db, c) })
	})
}

// openPlain returns a store on a table without a queue, which it creates unless it exists.
func openPlain(t *testing.T, db *sql.DB, c pgstore.Config) entity.Store {
	t.Helper()
	execute(t, db, `CREATE TABLE IF NOT EXISTS `+cmp.Or(c.Table, "clusterluck_entities")+
		` (id bytea PRIMARY KEY, kind bytea NOT NULL, key bytea NOT NULL, version bigint NOT NULL, state bytea NOT NULL)`)
	store, err := pgstore.OpenStates(t.Context(), db, c)
	must(t, err)
	return store
}

func openTx(t testing.TB, db *sql.DB, c pgstore.Config) *pgstore.TxStore {
	t.Helper()
	store, err := pgstore.NewTx(t.Context(), db, c)
	must(t, err)
	return store
}
