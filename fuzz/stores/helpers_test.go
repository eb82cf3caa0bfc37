package stores_test

import (
	"database/sql"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/membership/entity"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func execute(t *testing.T, db *sql.DB, statements string) {
	t.Helper()
	_, err := db.Exec(statements)
	must(t, err)
}

func swap(t *testing.T, s entity.Store, old uint64, state string) {
	t.Helper()
	_, err := s.Swap(t.Context(), "kind", "key", old, []byte(state))
	must(t, err)
}

func wantState(t *testing.T, s entity.Store, want string, wantVersion uint64) {
	t.Helper()
	state, version, err := s.Load(t.Context(), "kind", "key")
	if err != nil || string(state) != want || version != wantVersion {
		t.Errorf("Load = %q, %d, %v, want %q, %d, nil", state, version, err, want, wantVersion)
	}
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got error %v, want %q", err, want)
	}
}
