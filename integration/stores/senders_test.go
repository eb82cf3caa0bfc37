//go:build (postgres || mysql) && linux

package stores_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/jmoiron/sqlx"
	"github.com/uptrace/bun"
	"gorm.io/gorm"
)

// checkLibraries passes the arguments of docs/entities/enqueue-a-message.md. The store's queue is empty, and db is
// the sender's.
func checkLibraries(t *testing.T, store entity.TxStore, sender entity.TxEnqueuer, db *bun.DB, dialect gorm.Dialector) {
	ctx := t.Context()
	send := func(tx entity.Execer) error {
		return errors.Join(greet.Enqueue(ctx, sender.InTx(tx), "key", "hello"), greet.EnqueueMany(ctx, sender.InTx(tx), greetings(2)))
	}
	withGORM := func(c *gorm.Config, result error) error {
		orm, err := gorm.Open(dialect, c)
		must(t, err)
		return orm.Transaction(func(tx *gorm.DB) error {
			pool, err := tx.DB()
			must(t, err)
			wantError(t, send(pool), "want a transaction")
			wantError(t, send(tx.ConnPool), "want a transaction")
			must(t, send(tx.Statement.ConnPool))
			return result
		})
	}
	committed := 0
	for name, transact := range map[string]func(result error) error{
		"GORM":          func(result error) error { return withGORM(&gorm.Config{}, result) },
		"prepared GORM": func(result error) error { return withGORM(&gorm.Config{PrepareStmt: true}, result) },
		"Bun": func(result error) error {
			return db.RunInTx(ctx, nil, func(_ context.Context, tx bun.Tx) error {
				wantError(t, send(db), "want a transaction")
				must(t, send(tx.Tx))
				return result
			})
		},
		"sqlx": func(result error) error {
			tx := sqlx.NewDb(db.DB, dialect.Name()).MustBegin()
			defer tx.Rollback()
			must(t, send(tx))
			if result != nil {
				return result
			}
			return tx.Commit()
		},
	} {
		t.Log(name)
		wantError(t, transact(errors.New("roll back")), "roll back")
		wantMessages(t, store, committed)
		must(t, transact(nil))
		committed += 3
		wantMessages(t, store, committed)
	}
	must(t, greet.EnqueueMany(ctx, sender, greetings(2)))
	wantMessages(t, store, committed+2)
}

// A countingTx counts its statements.
type countingTx struct {
	*sql.Tx
	statements int
}

func (c *countingTx) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	c.statements++
	return c.Tx.ExecContext(ctx, query, args...)
}

// checkBulkStatements enqueues more messages than one statement has arguments for.
func checkBulkStatements(t *testing.T, sender entity.TxEnqueuer, db *sql.DB, want int) {
	const messages = 10_000
	tx, err := db.Begin()
	must(t, err)
	defer tx.Rollback()
	counted := &countingTx{Tx: tx}
	must(t, entity.Method[string, int]{Kind: "bulk", Name: "m"}.EnqueueMany(t.Context(), sender.InTx(counted), greetings(messages)))
	var keys int
	must(t, tx.QueryRow(`SELECT count(DISTINCT q.key) FROM clusterluck_entities_queue q WHERE kind = 'bulk'`).Scan(&keys))
	if keys != messages || counted.statements != want {
		t.Errorf("got %d keys from %d statements, want %d from %d", keys, counted.statements, messages, want)
	}
}

// wantUnavailable expects an error after which a service tries again.
func wantUnavailable(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, entity.ErrStore) {
		t.Errorf("got error %v, want ErrStore", err)
	}
}
