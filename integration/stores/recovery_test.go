//go:build postgres && linux

package stores_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv/proc"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
)

// A steadyLoad increments some keys continuously, and checks that no increment is lost or invented.
type steadyLoad struct {
	keys []loadKey
	stop func()
}

type loadKey struct {
	acknowledged, unknown atomic.Int64
	failure               atomic.Pointer[error] // the latest
}

func startLoad(t *testing.T, store entity.Store) *steadyLoad {
	return startLoadWithin(t, store, 5*time.Second)
}

// startLoadWithin is like startLoad with the given timeout for each increment.
func startLoadWithin(t *testing.T, store entity.Store, timeout time.Duration) *steadyLoad {
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	l := &steadyLoad{keys: make([]loadKey, 16), stop: func() { cancel(); all.Wait() }}
	t.Cleanup(l.stop)
	for i := range l.keys {
		all.Go(func() {
			for ; ctx.Err() == nil; <-time.After(20 * time.Millisecond) {
				if err := l.keys[i].increment(store, strconv.Itoa(i), timeout); err != nil {
					l.keys[i].failure.Store(&err)
				}
			}
		})
	}
	return l
}

func (k *loadKey) increment(store entity.Store, key string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	state, version, err := store.Load(ctx, "kind", key)
	if err != nil {
		return err
	}
	_, err = store.Swap(ctx, "kind", key, version, append(state, 1))
	switch outcomeOf(err) {
	case "written":
		k.acknowledged.Add(1)
	case "unknown":
		k.unknown.Add(1)
	}
	return err
}

// awaitProgress waits until each key has had another increment.
func (l *steadyLoad) awaitProgress(t *testing.T) {
	t.Helper()
	before := make([]int64, len(l.keys))
	for i := range l.keys {
		before[i] = l.keys[i].acknowledged.Load()
	}
	eventually(t, time.Minute, func() error {
		for i := range l.keys {
			if k := &l.keys[i]; k.acknowledged.Load() == before[i] {
				return fmt.Errorf("key %d makes no progress: %v", i, k.lastFailure())
			}
		}
		return nil
	})
}

// awaitFailures waits until the latest failure of each key has named the cause.
func (l *steadyLoad) awaitFailures(t *testing.T, cause string) {
	t.Helper()
	for i := range l.keys {
		eventually(t, time.Minute, func() error {
			if err := l.keys[i].lastFailure(); !strings.Contains(fmt.Sprint(err), cause) {
				return fmt.Errorf("got error %v, want %q", err, cause)
			}
			return nil
		})
	}
}

func (k *loadKey) lastFailure() error {
	if err := k.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// check stops the load, and returns the number of writes whose outcome was unknown.
func (l *steadyLoad) check(t *testing.T, store entity.Store) (unknown int64) {
	l.stop()
	for i := range l.keys {
		state, _, err := store.Load(t.Context(), "kind", strconv.Itoa(i))
		must(t, err)
		least, doubtful := l.keys[i].acknowledged.Load(), l.keys[i].unknown.Load()
		if n := int64(len(state)); n < least || n > least+doubtful {
			t.Errorf("key %d has %d increments, want %d and at most %d more", i, n, least, doubtful)
		}
		unknown += doubtful
	}
	return unknown
}

// An outage begins a fault of s, which the store reaches through r, and returns its repair.
type outage func(t *testing.T, s *server, r *relay) (repair func())

const disconnectAll = `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()`

func stoppedServer(t *testing.T, s *server, _ *relay) func() {
	s.crash()
	return func() { must(t, s.start()) }
}

// A session keeps the setting that the database had when it connected.
func readOnlyPeriod(t *testing.T, s *server, _ *relay) func() {
	admin := s.open(t, setting("default_transaction_read_only", "off"))
	execute(t, admin, `ALTER DATABASE postgres SET default_transaction_read_only = on`)
	execute(t, admin, disconnectAll)
	return func() { execute(t, admin, `ALTER DATABASE postgres RESET default_transaction_read_only`) }
}

// The old primary returns as a standby before its name has moved.
func switchover(t *testing.T, s *server, r *relay) func() {
	next := *s
	next.data, next.port, next.process = "next", proc.ReservePort(t), nil
	t.Cleanup(next.crash)
	must(t, next.run("pg_basebackup", "-d", s.url(), "-D", next.data, "-R", "-c", "fast", "--no-sync"))
	must(t, next.start())
	waitFor(t, s.open(t), `SELECT count(*) = 1 FROM pg_stat_replication WHERE state = 'streaming'`)
	must(t, s.run("pg_ctl", "-D", s.data, "-m", "fast", "stop")) // sends all of its log to the standby
	must(t, next.run("pg_ctl", "-D", next.data, "-w", "promote"))
	signal := filepath.Join(s.box.Dir, s.data, "standby.signal")
	must(t, os.WriteFile(signal, nil, 0o666))
	must(t, os.Chmod(signal, 0o666)) // whatever the umask
	must(t, s.start())
	return func() { r.target.Store(int64(next.port)) }
}

// The connections from before the repair never answer again.
func blackhole(_ *testing.T, _ *server, r *relay) func() {
	r.silenced.Store(1 << 62)
	return r.silenceOpen
}

// The trigger raises the error of a table that cannot grow, because a small file system needs privileges.
func fullDisk(t *testing.T, s *server, _ *relay) func() {
	admin := s.open(t)
	execute(t, admin, `CREATE FUNCTION full_disk() RETURNS trigger LANGUAGE plpgsql AS
		$$ BEGIN RAISE disk_full USING MESSAGE = 'could not extend file: No space left on device'; END $$;
		CREATE TRIGGER full_disk BEFORE UPDATE ON clusterluck_entities FOR EACH ROW EXECUTE FUNCTION full_disk()`)
	return func() { execute(t, admin, `DROP TRIGGER full_disk ON clusterluck_entities`) }
}

func TestPostgresRecovery(t *testing.T) {
	for _, tt := range []struct {
		name, cause string
		begin       outage
		certain     bool // no write has an unknown outcome
	}{
		{"restart", "connect", stoppedServer, false},
		{"read-only period", "read-only", readOnlyPeriod, false},
		{"switchover", "standby", switchover, false},
		{"blackhole", "no reply", blackhole, false},
		{"full disk", "No space left", fullDisk, true},
	} {
		for _, c := range []client{pgxDefault, pgxPool, pqDefault} {
			t.Run(fmt.Sprint(tt.name, "/", c), func(t *testing.T) {
				t.Parallel()
				s := newServer(t)
				r := newRelay(t, s.port)
				// With so few connections, one silent write would occupy all of those for writes.
				store := openTx(t, c.open(t, s, r.port), pgstore.Config{MaxConns: 7})
				l := startLoad(t, store)
				l.awaitProgress(t)

				repair := tt.begin(t, s, r)
				l.awaitFailures(t, tt.cause)
				repair()
				repaired := time.Now()
				l.awaitProgress(t)
				t.Logf("every key recovered within %v", time.Since(repaired).Round(time.Millisecond))
				if unknown := l.check(t, store); tt.certain && unknown > 0 {
					t.Errorf("%d writes had an unknown outcome", unknown)
				}
			})
		}
	}
}

// An idle store has connections that nothing has tested since the fault.
func TestPostgresIdleConnections(t *testing.T) {
	s := newServer(t)
	for _, c := range []client{pgxDefault, pgxPool, pqDefault, pqBinary} {
		t.Run(c.String(), func(t *testing.T) {
			r := newRelay(t, s.port)
			db := c.open(t, s, r.port)
			store := openTx(t, db, newTable())
			fillPool := func() {
				var all sync.WaitGroup
				for range 16 {
					all.Go(func() { db.Exec(`SELECT pg_sleep(0.2)`) })
				}
				all.Wait()
			}
			fillPool()
			r.silenceOpen()
			swap(t, store, 0, "after silence")

			<-time.After(time.Second) // the store tests its connections at most once a second
			fillPool()
			r.silenceOpen()
			wantState(t, store, "after silence", 1)

			fillPool()
			s.crash()
			// The silent read has started a search for locks. For 100 ms after its reply, the store is
			// not idle, and sends a write without a ping.
			<-time.After(200 * time.Millisecond)
			if _, err := store.Swap(t.Context(), "kind", "key", 1, nil); outcomeOf(err) != "failed" {
				t.Errorf("got error %v, want ErrStore for a write that was never sent", err)
			}
			if _, err := pgstore.NewTx(t.Context(), db, newTable()); !errors.Is(err, entity.ErrStore) {
				t.Errorf("got error %v from NewTx, want ErrStore", err)
			}
			must(t, s.start())
			swap(t, store, 1, "after the restart")
		})
	}
}
