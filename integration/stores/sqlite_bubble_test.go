package stores_test

import (
	"context"
	"database/sql"
	"path/filepath"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/entitytest"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
)

// A write that has begun outlasts its host, and sleeps between its attempts to take the file's
// lock. A test that ends meanwhile must not panic.
func TestBubbleOutlastsAWriteToSQLite(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		db := testenv.Must(sql.Open("sqlite", filepath.Join(t.TempDir(), "entities.db")))
		t.Cleanup(func() { db.Close() })
		set := entity.Method[int, int]{Kind: "cell", Name: "set"}
		cells := entity.Kind[int]{Name: "cell", Handlers: []entity.Handler[int]{
			entity.Handle(set, func(_ context.Context, tx *entity.Tx[int], n int) (int, error) {
				*tx.State = n
				return n, nil
			}),
		}}
		cells.Store = testenv.Must(sqlitestore.New(t.Context(), db, sqlitestore.Config{}))
		node := clustertest.New(t, 1, entitytest.Host(cells)).Node("n1")

		holder := testenv.Must(db.Conn(t.Context()))
		defer holder.Close()
		testenv.Must(holder.ExecContext(t.Context(), "BEGIN IMMEDIATE"))
		defer holder.ExecContext(t.Context(), "ROLLBACK")

		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if _, err := set.Call(ctx, node, "a", 1); err == nil {
			t.Error("a call has committed while the file was locked")
		}
	})
}
