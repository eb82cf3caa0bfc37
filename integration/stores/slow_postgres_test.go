//go:build postgres && linux

package stores_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/jackc/pgx/v5/pgproto3"
)

var everyDriver = []client{pgxDefault, pgxPool, pqBinary}

// slowConnections cuts all connections, and delays every new one from now on.
func slowConnections(t *testing.T, s *server, r *relay, delay time.Duration) {
	r.connectDelay.Store(int64(delay))
	execute(t, s.open(t), disconnectAll)
}

// A store has settled if it serves every key for some time without opening many connections.
func (l *steadyLoad) wantSettled(t *testing.T, r *relay, d time.Duration) {
	t.Helper()
	before := r.accepted.Load()
	for end := time.Now().Add(d); time.Now().Before(end); {
		l.awaitProgress(t)
	}
	if opened := r.accepted.Load() - before; opened > 20 {
		t.Errorf("the store opened %d further connections", opened)
	}
}

func TestPostgresSlowConnections(t *testing.T) {
	for _, delay := range []time.Duration{3 * time.Second, 20 * time.Second} {
		for _, c := range everyDriver {
			t.Run(fmt.Sprint(delay, "/", c), func(t *testing.T) {
				t.Parallel()
				s := newServer(t)
				r := newRelay(t, s.port)
				r.connectDelay.Store(int64(delay))
				store := openTx(t, c.open(t, s, r.port), pgstore.Config{})
				l := startLoad(t, store)
				l.awaitProgress(t)

				slowConnections(t, s, r, delay)
				l.awaitProgress(t)
				l.awaitProgress(t) // the first may have counted updates from before the cut
				l.wantSettled(t, r, 10*time.Second)
				l.check(t, store)
			})
		}
	}
}

func TestPostgresSlowStatements(t *testing.T) {
	for _, c := range everyDriver {
		t.Run(c.String(), func(t *testing.T) {
			t.Parallel()
			s := newServer(t)
			r := newRelay(t, s.port)
			store := openTx(t, c.open(t, s, r.port), pgstore.Config{})
			l := startLoadWithin(t, store, time.Minute)
			l.awaitProgress(t)

			r.latency.Store(int64(2500 * time.Millisecond))
			l.awaitProgress(t)
			l.awaitProgress(t)
			l.wantSettled(t, r, 20*time.Second)
			r.latency.Store(0)
			if unknown := l.check(t, store); unknown > 0 {
				t.Errorf("%d writes had an unknown outcome", unknown)
			}
		})
	}
}

func TestPostgresSecondHostOfTheURL(t *testing.T) {
	s := newServer(t)
	for _, driver := range []string{"pgx", "postgres"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			first := newRelay(t, s.port)
			db, err := sql.Open(driver, fmt.Sprintf("host=127.0.0.1,127.0.0.1 port=%d,%d user=admin password=%s dbname=postgres "+
				"sslmode=disable connect_timeout=6", first.port, s.port, s.password))
			must(t, err)
			t.Cleanup(func() { db.Close() })
			db.SetMaxIdleConns(16)
			store := openTx(t, db, newTable())
			l := startLoad(t, store)
			l.awaitProgress(t)

			blackhole(t, s, first)
			l.awaitProgress(t)
			l.awaitProgress(t)
			l.check(t, store)
		})
	}
}

func TestPostgresErrorsNameTheirLimit(t *testing.T) {
	s := newServer(t)
	t.Run("ConnectTimeout", func(t *testing.T) {
		for _, c := range everyDriver {
			r := newRelay(t, s.port)
			blackhole(t, s, r)
			_, err := pgstore.NewTx(t.Context(), c.open(t, s, r.port), pgstore.Config{ConnectTimeout: 100 * time.Millisecond})
			wantError(t, err, "Config.ConnectTimeout")
			if !errors.Is(err, entity.ErrStore) {
				t.Errorf("%v: got error %v, want ErrStore", c, err)
			}
		}
	})
	t.Run("SetMaxOpenConns", func(t *testing.T) {
		db := s.open(t)
		db.SetMaxOpenConns(1)
		store := openTx(t, db, newTable())
		conn, err := db.Conn(t.Context())
		must(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, _, err = store.Load(ctx, "kind", "key")
		wantError(t, err, "SetMaxOpenConns")

		// The store must not keep the only connection to itself either.
		conn.Close()
		startLoad(t, store).awaitProgress(t)
		ctx, cancel = context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		must(t, db.PingContext(ctx))
	})
}

// A proxy that has lost its server sends an error without ending the query, and closes the connection.
func TestPostgresErrorFromAProxy(t *testing.T) {
	s := newServer(t)
	for _, c := range append(everyDriver, pqDefault) {
		for _, code := range []string{"08P01", "XX000"} {
			t.Run(fmt.Sprint(c, "/", code), func(t *testing.T) {
				r := newRelay(t, s.port)
				store := openTx(t, c.open(t, s, r.port), newTable())
				rejection, err := (&pgproto3.ErrorResponse{Severity: "ERROR", Code: code, Message: "server lost"}).Encode(nil)
				must(t, err)
				for version := range uint64(3) {
					r.rejection.Store(&rejection)
					store.Load(t.Context(), "kind", "key") // may fail
					if version == 1 {
						wantState(t, store, "state", version)
					}
					swap(t, store, version, "state")
				}
			})
		}
	}
}

func TestPostgresStartDuringReindex(t *testing.T) {
	s := newServer(t)
	admin := s.open(t)
	for _, timeout := range []string{"lock_timeout", "statement_timeout"} {
		t.Run(timeout, func(t *testing.T) {
			config := newTable()
			openTx(t, admin, config)
			tx, err := admin.Begin()
			must(t, err)
			defer tx.Rollback()
			_, err = tx.Exec(`REINDEX TABLE ` + config.Table)
			must(t, err)

			db := s.open(t, setting(timeout, "1s"))
			if _, err := pgstore.NewTx(t.Context(), db, config); !errors.Is(err, entity.ErrStore) {
				t.Errorf("got error %v, want ErrStore", err)
			}
			must(t, tx.Commit())
			openTx(t, s.open(t), config)
		})
	}
}
