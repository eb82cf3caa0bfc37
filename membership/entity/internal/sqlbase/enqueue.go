package sqlbase

import (
	"context"
	"fmt"
	"reflect"
	"strings"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// ErrClosed reports that a store takes no messages, because no host would deliver them.
var ErrClosed = fmt.Errorf("%w: the Store is the sealed source of entity.CopyStore, or its unfinished destination", entity.ErrConfig)

// The kind and the key of the record that holds a store's ID.
const (
	IDKind = store.OwnKind
	IDKey  = store.IDKey
)

// Sealed reports whether entity.CopyStore has sealed s.
func Sealed(ctx context.Context, s entity.Store) (bool, error) {
	id, _, err := s.Load(ctx, IDKind, IDKey)
	return strings.HasPrefix(string(id), store.SealPrefix), err
}

// ClosedCondition is an SQL condition that holds for the record of a store's ID if [ErrClosed] applies.
// The function returns the literal of a byte string.
func ClosedCondition(literal func(string) string) string {
	return fmt.Sprintf(`(substr(state, 1, %d) = %s OR state = %s)`, len(store.SealPrefix), literal(store.SealPrefix), literal(store.CopyingID))
}

// An Insert is a statement that adds messages, or no row if [ErrClosed] applies.
type Insert struct {
	Text string
	Args []any
}

// An Enqueuer implements [entity.BulkEnqueuer].
type Enqueuer struct {
	// Package is the prefix of errors.
	Package string

	// Schema, unless it is nil, is read again after a failure, which may come from a restored
	// table.
	Schema *SchemaWatch

	// Hosts is told of the messages that have no delay. It is nil for a store that can have no
	// hosts.
	Hosts *store.Native

	// Watch, unless it is nil, is told of them all.
	Watch *HostWatch

	// Write adds valid messages, of which there is at least one.
	Write func(context.Context, []entity.Message) error

	refusal error
}

// Enqueue implements [entity.Enqueuer].
func (e Enqueuer) Enqueue(ctx context.Context, m entity.Message) error {
	return e.EnqueueMany(ctx, []entity.Message{m})
}

// EnqueueMany implements [entity.BulkEnqueuer].
func (e Enqueuer) EnqueueMany(ctx context.Context, messages []entity.Message) error {
	if err := e.enqueue(ctx, messages); err != nil {
		return fmt.Errorf("%s: enqueue: %w", e.Package, err)
	}
	return nil
}

// enqueue writes messages, and tells the hosts in this process about them.
func (e Enqueuer) enqueue(ctx context.Context, messages []entity.Message) error {
	// e.refusal is set if the application has passed an invalid transaction to e.Through or e.RequireTx.
	if e.refusal != nil || len(messages) == 0 {
		return e.refusal
	}
	if err := Check(&entity.Commit{Send: messages}); err != nil {
		return err
	}

	// Once an enqueue has timed out on a lock, InGroup makes the kind's enqueues share one connection until one succeeds.
	// The first message supplies the kind, here and for e.Watch, because Method.EnqueueMany passes messages of a single
	// kind.
	err := e.Write(InGroup(ctx, messages[0].Kind), messages)
	if err != nil && e.Schema != nil {
		e.Schema.Expire() // the failure may be due to a change of the schema
	}
	if err != nil {
		return err
	}

	// Plan a check that the kind has a host, and wake the hosts in this process.
	e.Watch.enqueued(messages[0].Kind)
	if e.Hosts == nil {
		return nil
	}
	for _, m := range messages {
		// Only a message without a delay gets a position in the queue of ready rows, and so can run at once.
		if EnqueuedPos(&m) != store.NoPosition {
			store.Enqueued(e.Hosts, m.Kind, m.Key)
		}
	}
	return nil
}

// Through returns an Enqueuer that runs the statements of plan on the application's tx. It never repeats
// one, because a failure may have ended that transaction.
func (e Enqueuer) Through(tx entity.Execer, plan func(context.Context, []entity.Message) ([]Insert, error)) Enqueuer {
	if v := reflect.ValueOf(tx); tx == nil || v.Kind() == reflect.Pointer && v.IsNil() {
		e.refusal = fmt.Errorf("%w: nil transaction", entity.ErrConfig)
	}
	e.Write = func(ctx context.Context, messages []entity.Message) error {
		inserts, err := plan(ctx, messages)
		if err != nil {
			return err
		}
		return ExecInserts(ctx, tx, inserts)
	}
	return e
}

// RequireTx returns an Enqueuer that fails unless tx is a transaction.
func (e Enqueuer) RequireTx(tx any) Enqueuer {
	switch tx.(type) {
	case nil, driverTx, nativeTx:
	default:
		e.refusal = fmt.Errorf("%w: InTx got a %T, want a transaction: the message would survive a rollback "+
			"(with GORM, pass tx.Statement.ConnPool; without a transaction, pass the store itself)", entity.ErrConfig, tx)
	}
	return e
}

// The transactions of database/sql with its wrappers, and those of pgx.
type (
	driverTx interface{ Commit() error }
	nativeTx interface{ Commit(context.Context) error }
)

// ExecInserts is like [RunInserts] for an Execer.
func ExecInserts(ctx context.Context, tx entity.Execer, inserts []Insert) error {
	return RunInserts(inserts, func(text string, args ...any) (int64, error) {
		result, err := tx.ExecContext(ctx, text, args...)
		if err != nil {
			return 0, err
		}
		return result.RowsAffected()
	})
}

// RunInserts calls exec, which counts the added rows, for each statement until one fails.
func RunInserts[N int | int64](inserts []Insert, exec func(text string, args ...any) (N, error)) error {
	for _, insert := range inserts {
		added, err := exec(insert.Text, insert.Args...)
		if err != nil {
			return err
		}
		if added == 0 {
			return ErrClosed
		}
	}
	return nil
}

// MessageSize returns the bytes that m adds to a statement, for [Chunks].
func MessageSize(m entity.Message) int {
	return len(m.ID) + len(m.Kind) + len(m.Key) + len(m.Method) + len(m.Body)
}

// OnlyEnqueuer hides the other methods of a store that was not checked for them.
func OnlyEnqueuer(s entity.TxEnqueuer) entity.TxEnqueuer { return onlyEnqueuer{s} }

// An onlyEnqueuer does not embed its store, which would make it look like a wrapper that translates messages.
type onlyEnqueuer struct{ store entity.TxEnqueuer }

func (s onlyEnqueuer) InTx(tx entity.Execer) entity.Enqueuer { return s.store.InTx(tx) }

func (s onlyEnqueuer) Enqueue(ctx context.Context, m entity.Message) error {
	return s.store.Enqueue(ctx, m)
}

func (s onlyEnqueuer) EnqueueMany(ctx context.Context, messages []entity.Message) error {
	return s.store.EnqueueMany(ctx, messages)
}

// NotBefore returns the time until which m must wait, in Unix microseconds. It is 0 without a delay.
func NotBefore(m *entity.Message) int64 { return AlarmTime(m.Due).UnixMicro() }

// SentTimes returns the Created and Due of a message that a commit sends at the time now. All are in Unix
// microseconds.
func SentTimes(m *entity.Message, now int64) (created, due int64) {
	if at := NotBefore(m); at > now {
		return at, at
	}
	return now, now + SendDelay.Microseconds()
}
