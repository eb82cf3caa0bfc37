package mysqlstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// send writes a batch, and records the outcome in each write. The argument stalled reports that an earlier batch is
// overdue or has met a lock, so that this batch may have to wait too.
func (sh *shard) send(session *sqlbase.Session, writes []*sqlbase.Write, stalled bool) {
	// First try a single statement outside a transaction, which is faster. Such a statement may have no lock timeout.
	// So avoid it while a batch is stalled, or statements that wait for the same lock could occupy every connection.
	if !stalled && sh.sendLone(session, writes) {
		return
	}
	writes = sh.refuseUndeliverable(writes) // fails the writes that send a message to a shard which is down
	if len(writes) == 0 {
		return
	}

	// Limit the transaction's time, so that a connection on which the server never replies is reclaimed. StatementLimit
	// is 5 seconds, or more while the server is slow, so the limit is at least a minute. It must also last as long as
	// any write's caller waits, which is w.Timeout.
	limit := 12 * sh.db.StatementLimit()
	for _, w := range writes {
		limit = max(limit, w.Timeout)
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()

	b := &batch{conn: sh.conn(ctx, session), writes: writes}
	err := session.Run(ctx, func() error { return b.transact(b.apply) })

	// From here on, b.writes lacks the writes that apply has already postponed, or found to conflict.
	switch {
	case err == nil:
	case errors.As(err, new(commitError)):
		// The COMMIT itself has failed, so its outcome is unknown. After any other error, nothing was committed.
		sh.db.Fail(b.writes, err, sqlbase.MayHaveCommitted)
	case errors.Is(err, entity.ErrDocument):
		// The table has rejected a document. Repeat each write with a rejected document in a batch of its own, so that
		// it does not fail the other writes.
		sqlbase.Isolate(b.writes, err, func(w *sqlbase.Write) bool { return b.rejected[string(w.ID[:])] })
	case ctx.Err() != nil:
		// The limit above has passed. The error is not wrapped, or a caller would mistake it for its own deadline.
		sh.db.Fail(b.writes, fmt.Errorf("no reply from the server: %v", err), sqlbase.WithoutEffect)
	default:
		sh.db.Fail(b.writes, err, sqlbase.WithoutEffect)
	}
}

// refuseUndeliverable fails the writes that send to a shard which is down, and returns the others.
func (sh *shard) refuseUndeliverable(writes []*sqlbase.Write) (rest []*sqlbase.Write) {
	for _, w := range writes {
		for _, m := range w.Send {
			if _, err := sh.peers.route(m.Kind, m.Key); err != nil {
				w.Err = sqlbase.NoEffect(err)
			}
		}
		if w.Err == nil {
			rest = append(rest, w)
		}
	}
	return rest
}
