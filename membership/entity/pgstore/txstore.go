package pgstore

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/storage"
)

// A TxStore is a [Store] that is also an [entity.TxStore] and [entity.QueueAdmin]. It
// is safe for concurrent use.
type TxStore struct{ Store }

// NewTx is like [New], but also adds two columns, a queue table and three functions
// unless they exist. It rewrites no rows, and stores returned by New keep working on
// the table.
//
// Adding the columns needs ownership of the table, and blocks its other users for a
// moment. If NewTx cannot lock the table within 2 seconds, it fails and changes nothing.
func NewTx(ctx context.Context, db *sql.DB, c Config) (*TxStore, error) {
	t, err := openTable(ctx, db, c, maxTxName)
	if err != nil {
		return nil, fmt.Errorf("pgstore: %w", err)
	}
	if err := t.extend(ctx, db); err != nil {
		return nil, fmt.Errorf("pgstore: extend table %s: %w", t, err)
	}
	s := &TxStore{*newStore(db, c, t, (*statements).commit)}
	if err := s.check(ctx, db, t); err != nil {
		return nil, fmt.Errorf("pgstore: check table %s: %w", t, err)
	}
	return s, nil
}

// check runs every statement of the functions on no rows, which needs the same
// columns, indexes and privileges as any other run.
func (s *TxStore) check(ctx context.Context, db *sql.DB, t table) error {
	if err := checkLogged(ctx, db, t.quoted("_queue")); err != nil {
		return err
	}
	if _, err := s.pool.Exec(ctx, s.sql.commitMany, append(new(rows).args(), "[]", "[]", "[]", "[]")...); err != nil {
		return err
	}
	if _, err := s.pool.Exec(ctx, s.sql.claim, []byte{}, 0); err != nil {
		return err
	}
	_, err := s.pool.Exec(ctx, s.sql.backlog, []byte{}, 0)
	return err
}

// Fetch implements [entity.TxStore].
func (s *TxStore) Fetch(ctx context.Context, kind, key string) (r entity.Record, err error) {
	if err := s.read(ctx, s.sql.fetch, kind, key, &r.State, &r.Meta, &r.Version); err != nil {
		return entity.Record{}, wrap("fetch", err)
	}
	return r, nil
}

// Commit implements [entity.TxStore]. It batches and fails as [Store.Swap] does.
func (s *TxStore) Commit(ctx context.Context, c entity.Commit) (version uint64, err error) {
	version, err = s.writes.Commit(ctx, c)
	return version, wrap("commit", err)
}

// Claim implements [entity.TxStore].
func (s *TxStore) Claim(ctx context.Context, kind string, limit int) ([]entity.Message, error) {
	list, err := s.messages(ctx, s.sql.claim, kind, limit)
	return list, wrap("claim", err)
}

// Backlog implements [entity.TxStore].
func (s *TxStore) Backlog(ctx context.Context, kind string) (b entity.Backlog, err error) {
	err = s.pool.Row(ctx, s.sql.backlog, []any{blob([]byte(kind)), storage.MaxCount},
		&b.Messages, &b.LateAlarms, &b.OldestMessage, &b.OldestAlarm)
	b.OldestMessage *= time.Microsecond
	b.OldestAlarm *= time.Microsecond
	return b, wrap("backlog", err)
}

// Pending implements [entity.QueueAdmin].
func (s *TxStore) Pending(ctx context.Context, kind string, limit int) ([]entity.Message, error) {
	list, err := s.messages(ctx, s.sql.pending, kind, limit)
	return list, wrap("pending", err)
}

// Retry implements [entity.QueueAdmin].
func (s *TxStore) Retry(ctx context.Context, id string) (found bool, err error) {
	if storage.IsHex(id) { // the server rejects some other strings
		found, err = s.pool.Exec(ctx, s.sql.retry, id)
	}
	return found, wrap("retry", err)
}

// Drop implements [entity.QueueAdmin].
func (s *TxStore) Drop(ctx context.Context, id string) (found bool, err error) {
	if storage.IsHex(id) {
		found, err = s.pool.Exec(ctx, s.sql.drop, id)
	}
	return found, wrap("drop", err)
}

func (s *TxStore) messages(ctx context.Context, query, kind string, limit int) ([]entity.Message, error) {
	return storage.Query(ctx, s.pool, func(rows *sql.Rows, m *entity.Message) error {
		m.Kind = kind
		return rows.Scan(&m.ID, &m.Key, &m.Method, &m.Body, &m.Created, &m.Due, &m.Attempts)
	}, query, blob([]byte(kind)), max(limit, 0))
}
