//go:build postgres && linux

package stores_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"strings"
	"sync"
	"testing"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
)

func TestPostgresLargeStates(t *testing.T) {
	db := newServer(t).open(t)
	db.SetMaxOpenConns(1)
	var state []byte
	for len(state) < 100_000 {
		state = append(state, strings.Repeat(rand.Text(), 3)...)
	}
	text := func(t *testing.T, query string) (result string) {
		t.Helper()
		must(t, db.QueryRow(query).Scan(&result))
		return result
	}
	// An unknown name or value makes this server fail as one without the setting or the method does.
	for _, tt := range []struct{ name, setting, want string }{
		{"with lz4", "default_toast_compression = lz4", "lz4"},
		{"built without lz4", "default_toast_compression = unknown", "pglz"},
		{"before PostgreSQL 14", "unknown = lz4", "pglz"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := newTable()
			store := openTx(t, db, c)
			function := text(t, `SELECT pg_get_functiondef('`+c.Table+`_commit_v1'::regproc)`)
			execute(t, db, strings.Replace(function, "default_toast_compression = lz4", tt.setting, 1))
			toast := text(t, `SELECT reltoastrelid::regclass::text FROM pg_class WHERE oid = '`+c.Table+`'::regclass`)

			var version uint64
			write := func(t *testing.T) (chunks string) {
				var err error
				version, err = store.Commit(t.Context(), entity.Commit{Kind: "kind", Key: "key", Old: version, State: state})
				must(t, err)
				wantState(t, store, string(state), version)
				return text(t, `SELECT max(chunk_id)::text FROM `+toast)
			}
			if first, second := write(t), write(t); first != second {
				t.Error("an unchanged state was written again")
			}
			state[len(state)-1]++
			write(t)
			if got := text(t, `SELECT pg_column_compression(state) FROM `+c.Table); got != tt.want {
				t.Errorf("got the compression %s, want %s", got, tt.want)
			}
			if got := text(t, `SHOW default_toast_compression`); got != "pglz" {
				t.Errorf("the connection has kept the compression %s", got)
			}
		})
	}
}

// Calls that change nothing share commits with those that do, and must not hide their changes.
func TestPostgresUnchangedStateIsKept(t *testing.T) {
	s := newServer(t)
	for _, c := range []client{pgxDefault, pgxExec, pgxSimple, pqDefault, pqBinary} { // each has its own encoding of NULL
		t.Run(c.String(), func(t *testing.T) { testUnchangedState(t, openTx(t, c.open(t, s, s.port), newTable())) })
	}
}

func testUnchangedState(t *testing.T, store entity.TxStore) {
	ctx := t.Context()
	node, err := membership.Start(ctx, membership.Config{ID: "a", Addr: "127.0.0.1:0", Cookie: transport.NewCookie()})
	must(t, err)
	defer node.Close()
	add := entity.Method[string, struct{}]{Kind: "kind", Name: "add"}
	handler := entity.Handle(add, func(_ context.Context, tx *entity.Tx[string], text string) (struct{}, error) {
		*tx.State += text
		return struct{}{}, nil
	})
	host, err := entity.Start(ctx, node, entity.Kind[string]{Name: "kind", Store: store, Handlers: []entity.Handler[string]{handler}})
	must(t, err)
	defer host.Close()

	var want []byte
	for range 25 { // the state outgrows the plain statement halfway
		added := strings.Repeat(rand.Text(), 48)
		want = append(want, added...)
		var calls sync.WaitGroup
		for _, text := range []string{"", "", added, "", ""} {
			calls.Go(func() {
				if _, err := add.CallWithID(ctx, node, "key", rand.Text(), text); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
		_, err := add.CallWithID(ctx, node, "key", rand.Text(), "")
		must(t, err)
		r, err := store.Fetch(ctx, "kind", "key")
		must(t, err)
		if !bytes.HasSuffix(r.State, want) {
			t.Fatalf("got a state of %d bytes, want the %d that were added", len(r.State), len(want))
		}
	}
}
