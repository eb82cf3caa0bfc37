//go:build postgres && linux

package stores_test

import (
	"crypto/rand"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/membership/entity"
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
