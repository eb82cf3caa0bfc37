package sqlitestore

import (
	"context"
	"fmt"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// enqueueStatement takes a further column with its value, each after a comma, or two empty strings.
func enqueueStatement(fill func(string) string, column, value string) string {
	blob := func(content string) string { return fmt.Sprintf("x'%x'", content) }
	return fill(`INSERT INTO {queue} (kind, key, id, method, body, created, due` + column + `)
		SELECT {kind}, {key}, ?3, ?4, ifnull(?5, x''), ?6, ?6` + value + `
		WHERE NOT EXISTS (SELECT 1 FROM {table}
			WHERE kind = ` + blob(sqlbase.IDKind) + ` AND key = ` + blob(sqlbase.IDKey) + ` AND ` + sqlbase.ClosedCondition(blob) + `)`)
}

// InTx implements [entity.TxEnqueuer].
//
// SQLite has one writer, so no entity commits until tx has ended, and a call inside tx waits for itself.
// To make tx wait for the store in turn, give it a busy timeout, and begin it with BEGIN IMMEDIATE.
func (s *Store) InTx(tx entity.Execer) entity.Enqueuer { return s.in(tx).RequireTx(tx) }

// In is like [Store.InTx], but accepts any Execer, such as an sql.Conn on which BEGIN has run. Given a pool,
// it writes outside every transaction.
func (s *Store) In(tx entity.Execer) entity.Enqueuer { return s.in(tx) }

// Enqueue implements [entity.Enqueuer], with a transaction of its own.
func (s *Store) Enqueue(ctx context.Context, m entity.Message) error {
	return s.enqueuer().Enqueue(ctx, m)
}

// EnqueueMany implements [entity.BulkEnqueuer], with a transaction of its own.
func (s *Store) EnqueueMany(ctx context.Context, messages []entity.Message) error {
	return s.enqueuer().EnqueueMany(ctx, messages)
}

func (s *Store) enqueuer() sqlbase.Enqueuer {
	return sqlbase.Enqueuer{Package: "sqlitestore", Schema: s.schema, Hosts: s.native, Watch: s.hosts, Write: s.writeMessages}
}

func (s *Store) in(tx entity.Execer) sqlbase.Enqueuer {
	return s.enqueuer().Through(tx, func(_ context.Context, messages []entity.Message) ([]sqlbase.Insert, error) {
		return s.inserts(messages), nil
	})
}

func (s *Store) writeMessages(ctx context.Context, messages []entity.Message) error {
	return s.update(ctx, func(tx *transaction) error { return sqlbase.RunInserts(s.inserts(messages), tx.change) })
}

// inserts returns a statement for each message, since there are no round trips to save.
func (s *Store) inserts(messages []entity.Message) (inserts []sqlbase.Insert) {
	withPos := s.schema.Current().Status
	for _, m := range messages {
		text := s.sql.enqueue
		args := []any{[]byte(m.Kind), []byte(m.Key), m.ID, []byte(m.Method), m.Body, max(now(), sqlbase.NotBefore(&m))}
		if withPos {
			text = s.sql.enqueueWithPos
			args = append(args, sqlbase.EnqueuedPos(&m))
		}
		inserts = append(inserts, sqlbase.Insert{Text: text, Args: args})
	}
	return inserts
}
