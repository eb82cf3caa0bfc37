//go:build postgres && linux

package stores_test

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv/proc"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
)

// A pair is a primary and its synchronous standby. Each keeps its address across a failover.
type pair struct{ primary, standby *server }

const synchronous = "--synchronous_standby_names=*"

func newPair(t *testing.T) pair {
	t.Helper()
	p := pair{newServer(t), new(server)}
	*p.standby = *p.primary
	p.standby.data, p.standby.port, p.standby.process = "standby", proc.ReservePort(t), nil
	t.Cleanup(p.standby.crash)
	must(t, p.restartPrimary())
	must(t, p.replaceStandby())
	return p
}

func (p pair) restartPrimary() error {
	p.primary.crash()
	return p.primary.start(synchronous)
}

func (p pair) replaceStandby() error {
	return cmp.Or(
		os.RemoveAll(filepath.Join(p.standby.box.Dir, p.standby.data)),
		p.standby.run("pg_basebackup", "-d", p.primary.url(), "-D", p.standby.data, "-R", "-c", "fast", "--no-sync"),
		p.standby.start("--wal_retrieve_retry_interval=100ms"))
}

// failOver stops the primary, promotes the standby at its address, and adds a new standby.
func (p pair) failOver() error {
	p.primary.crash()
	p.standby.crash()
	p.primary.data, p.standby.data = p.standby.data, p.primary.data
	return cmp.Or(p.primary.start(synchronous), p.primary.run("pg_ctl", "-D", p.primary.data, "-w", "promote"), p.replaceStandby())
}

func TestPostgresSynchronousStandby(t *testing.T) {
	p := newPair(t)
	_, err := pgstore.NewTx(t.Context(), p.primary.open(t, setting("synchronous_commit", "local")), pgstore.Config{})
	wantError(t, err, "synchronous_commit is local")

	// Canceling the write would end its wait for the standby, and make it visible.
	eachStore(t, func(t *testing.T, open opener) {
		db := p.primary.open(t, setting("statement_timeout", "5s"))
		db.SetMaxIdleConns(0) // leaves no dead connections after the failover
		store := open(t, db, newTable())
		swap(t, store, 0, "replicated")
		p.standby.crash()
		defer func() {
			if t.Failed() { // without a standby, the next subtest would hang
				must(t, p.failOver())
			}
		}()

		ctx, cancel := context.WithCancel(t.Context())
		result := make(chan error)
		go func() {
			_, err := store.Swap(ctx, "kind", "key", 1, []byte("unreplicated"))
			result <- err
		}()
		waitFor(t, db, `SELECT count(*) = 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep'`)
		cancel()
		if err := <-result; !errors.Is(err, context.Canceled) || errors.Is(err, entity.ErrStore) {
			t.Errorf("got error %v, want an unknown outcome", err)
		}
		// The next write finds the row locked, and outlasts every timeout that could end the first.
		ctx, cancel = context.WithTimeout(t.Context(), 6*time.Second)
		defer cancel()
		if _, err := store.Swap(ctx, "kind", "key", 1, nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got error %v, want %v", err, context.DeadlineExceeded)
		}
		wantState(t, store, "replicated", 1)

		must(t, p.failOver())
		wantState(t, store, "replicated", 1)
		swap(t, store, 1, "on the new primary")
	})
}
