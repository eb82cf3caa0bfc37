package entity

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// An Enqueuer adds messages to the queue of a store, for [Method.Enqueue]. Each store of this module is
// one, and the method In of an SQL store returns one that writes in a transaction of the application.
//
// A [TxStore] that is an Enqueuer must also delay each message in Commit.Send whose Due is in the future,
// as Enqueue does. [Method.SendAt] needs that. A wrapper that translates rows, as by encrypting their
// bodies, must translate the messages of every Enqueuer too.
type Enqueuer interface {
	// Enqueue adds m, which needs a Method and an ID that is not in the queue. It sets Attempts to 0, and
	// Created and Due to the later of m.Due and the store's time. Until then, Backlog and Pending omit the
	// message. Enqueue does not retain m.Body.
	Enqueue(ctx context.Context, m Message) error
}

// An Execer runs an SQL statement. [sql.Tx], [sql.Conn] and [sql.DB] implement it.
type Execer interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// Enqueue sends a message to the entity of key from outside a handler. It needs no node. If q writes in
// a transaction, the message takes effect exactly once if that commits, and otherwise never:
//
//	err = welcome.Enqueue(ctx, store.In(tx), user, Welcome{Plan: "pro"})
//
// The message is delivered like that of [Method.Send], after the next poll of a host that has the store.
// An invalid message fails before any statement runs, so the transaction stays usable. After any other
// error, roll it back. Without a transaction, the message may have been added despite such an error.
//
// The SQL stores fail with [ErrConfig] if [CopyStore] has sealed them, or is still filling them.
func (m Method[Req, Rep]) Enqueue(ctx context.Context, q Enqueuer, key string, req Req) error {
	return m.EnqueueAt(ctx, q, key, req, time.Time{})
}

// EnqueueAt is like [Method.Enqueue] for a message that waits until the given time, by the store's clock.
func (m Method[Req, Rep]) EnqueueAt(ctx context.Context, q Enqueuer, key string, req Req, at time.Time) error {
	if err := m.enqueue(ctx, q, key, req, at); err != nil {
		return fmt.Errorf("entity: cannot enqueue %q for the kind %q: %w", m.Name, m.Kind, err)
	}
	return nil
}

func (m Method[Req, Rep]) enqueue(ctx context.Context, q Enqueuer, key string, req Req, at time.Time) error {
	if q == nil {
		return fmt.Errorf("%w: nil Enqueuer", ErrConfig)
	}
	if ctx.Value(route.TxKey{}) != nil { // each run of the handler would add a message
		return ErrInTransaction
	}
	request, err := protocol.Encode(nil, nil, req)
	message, err := completeMessage(ctx, store.Message{Kind: m.Kind, Key: key, Method: m.Name, Due: at}, protocol.MessageBody{Request: request}, err)
	if err != nil {
		return err
	}
	return q.Enqueue(ctx, Message(message))
}

// checkDelays refuses the messages of [Method.SendAt] if s, which is nil in memory mode, would not delay them.
func checkDelays(s Store, messages []store.Message) error {
	if _, delays := s.(Enqueuer); delays {
		return nil
	}
	for _, m := range messages {
		switch {
		case m.Due.IsZero():
		case s == nil:
			return fmt.Errorf("cannot delay %q: %w; use an alarm", m.Method, ErrNoStore)
		default:
			return fmt.Errorf("cannot delay %q: %w: Store of type %T is not an Enqueuer", m.Method, ErrConfig, s)
		}
	}
	return nil
}
