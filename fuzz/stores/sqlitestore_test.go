package stores_test

import (
	"database/sql"
	"path/filepath"
	"testing"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	_ "modernc.org/sqlite"
)

func TestSQLiteConformance(t *testing.T) {
	t.Parallel()
	storetest.Conformance(t, func(t *testing.T) entity.Store {
		store, _ := openSQLite(t, filepath.Join(t.TempDir(), "entities.db"))
		return store
	})
}

func openSQLite(t *testing.T, path string) (*sqlitestore.Store, *sql.DB) {
	t.Helper()
	db, err := sql.Open("sqlite", path)
	must(t, err)
	t.Cleanup(func() { db.Close() })
	store, err := sqlitestore.New(t.Context(), db, sqlitestore.Config{})
	must(t, err)
	return store, db
}
