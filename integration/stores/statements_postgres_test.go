//go:build postgres && linux

package stores_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/jackc/pgx/v5"
)

// loneCommits returns a commit for each plain statement, by name.
func loneCommits() map[string]entity.Commit {
	send := []entity.Message{{ID: fmt.Sprintf("%032x", 1), Kind: "kind", Key: "key", Method: "m"}}
	return map[string]entity.Commit{
		"state":   {Kind: "kind", Key: "key", State: []byte{1}},
		"alarm":   {Kind: "kind", Key: "key", State: []byte{1}, SetAlarm: true, Alarm: year2200},
		"message": {Kind: "kind", Key: "key", State: []byte{1}, Send: send},
	}
}

// readTogether fetches the keys concurrently, and returns their errors.
func readTogether(t *testing.T, store entity.TxStore, keys ...string) []error {
	errs := make([]error, len(keys))
	var all sync.WaitGroup
	for i, key := range keys {
		all.Go(func() { _, errs[i] = store.Fetch(t.Context(), "kind", key) })
	}
	all.Wait()
	return errs
}

// A queryHook is called with the SQL of each statement of a pool, before it is sent.
type queryHook struct {
	atomic.Pointer[func(sql string)]
}

func (h *queryHook) install(c *pgx.ConnConfig) { c.Tracer = h }

func (h *queryHook) set(f func(sql string)) { h.Store(&f) }

func (h *queryHook) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	if f := h.Load(); f != nil {
		(*f)(data.SQL)
	}
	return ctx
}

func (h *queryHook) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func isBatchedRead(sql string) bool { return strings.Contains(sql, "LEFT JOIN LATERAL") }

func TestPostgresStatements(t *testing.T) {
	s := newServer(t)
	t.Run("a lone commit calls no function", func(t *testing.T) {
		for name, c := range loneCommits() {
			var log recorder
			commit(t, openTx(t, s.open(t, log.install), newTable()), c)
			if sql := log.last.Load().SQL; strings.Contains(sql, "_commit_v1") {
				t.Errorf("%s: got the statement %s", name, sql)
			}
		}
	})

	t.Run("waiting reads share a statement", func(t *testing.T) {
		const reads = 100
		var hook queryHook
		config := pgstore.Config{Table: newTable().Table, MaxConns: 2} // one is for reads
		store := openTx(t, s.open(t, hook.install), config)
		version := commit(t, store, entity.Commit{Key: "key", State: []byte{1}})

		var all, waiting sync.WaitGroup
		var statements atomic.Int64
		waiting.Add(reads)
		hook.set(func(string) {
			statements.Add(1)
			waiting.Wait()
		})
		for range reads {
			all.Go(func() {
				got, err := store.FetchVersion(waitingContext{t.Context(), sync.OnceFunc(waiting.Done)}, "kind", "key")
				if got != version || err != nil {
					t.Errorf("FetchVersion = %d, %v, want %d", got, err, version)
				}
			})
		}
		all.Wait()
		if n := statements.Load(); n > reads/4 {
			t.Errorf("%d reads took %d statements", reads, n)
		}
	})

	// If each read repeated its part of a slow batch, the load on the server would multiply just when
	// it is overloaded.
	t.Run("reads that find no free connection keep their slow batch", func(t *testing.T) {
		const reads = 40
		var hook queryHook
		config := pgstore.Config{Table: newTable().Table, MaxConns: 2} // one is for reads
		store := openTx(t, s.open(t, hook.install), config)
		var all, waiting sync.WaitGroup
		var statements atomic.Int64
		waiting.Add(reads)
		hook.set(func(sql string) {
			statements.Add(1)
			waiting.Wait()
			if isBatchedRead(sql) {
				<-time.After(600 * time.Millisecond) // counts as a stall
			}
		})
		for range reads {
			all.Go(func() {
				if _, err := store.Fetch(waitingContext{t.Context(), sync.OnceFunc(waiting.Done)}, "kind", "key"); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		if n := statements.Load(); n > reads/2 {
			t.Errorf("%d reads took %d statements", reads, n)
		}
	})

	for name, stalls := range map[string]func(sql string) bool{
		"read":  func(sql string) bool { return !isBatchedRead(sql) },
		"batch": isBatchedRead,
	} {
		t.Run("a stalled "+name+" holds no other read", func(t *testing.T) {
			var hook queryHook
			store := openTx(t, s.open(t, hook.install), newTable())
			var stalled atomic.Bool
			resume := make(chan struct{})
			hook.set(func(sql string) {
				if stalls(sql) && !stalled.Swap(true) {
					<-resume
				}
			})
			var all sync.WaitGroup
			defer all.Wait()
			defer close(resume)

			var pending atomic.Int64
			start := func() {
				for range 8 {
					pending.Add(1)
					all.Go(func() {
						defer pending.Add(-1)
						if _, err := store.Fetch(t.Context(), "kind", "key"); err != nil {
							t.Error(err)
						}
					})
				}
			}
			eventually(t, time.Minute, func() error {
				start()
				if !stalled.Load() {
					return errors.New("no statement has stalled")
				}
				return nil
			})
			want := map[string]int64{"read": 1, "batch": 0}[name]
			eventually(t, 20*time.Second, func() error {
				if n := pending.Load(); n > want {
					return fmt.Errorf("%d reads are waiting, want %d", n, want)
				}
				return nil
			})
		})
	}
}
