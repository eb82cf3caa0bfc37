package mysqlstore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// streakGap is the longest pause between lone writes at which their cost limits a caller.
// It spans many writes, because a caller spreads its keys over the hosts.
const streakGap = 20 * time.Millisecond

// sendLone tries to write existing states with one statement outside a transaction, which saves four
// round trips. It returns true if it has recorded the outcome of each write, which may be a failure. If it returns
// false, it has changed nothing, and the caller must send the writes in a transaction.
func (sh *shard) sendLone(session *sqlbase.Session, writes []*sqlbase.Write) bool {
	c := sh.conn(context.Background(), session)

	// loneWrites is false on Vitess. Its gateway can repeat a statement in a failover, which would look like a conflict.
	if !c.loneWrites || !fitOneStatement(writes) {
		return false
	}

	// A driver counts either the rows that matched or the rows that changed. The two counts are equal here, because the
	// statement increments the version of each matching row.
	statement, args := sh.loneStatement(writes)
	var changed int
	err := session.Run(c.ctx, func() (err error) {
		changed, err = c.exec(c.bound(statement), args...) // bound limits the statement's wait for locks
		return err
	})

	// The statement changes all rows or none.
	switch {
	case err == nil && changed == len(writes):
		sh.lastLone.Store(new(time.Now())) // lets loneStatement detect a streak of writes
		for _, w := range writes {
			w.Version = w.Old + 1
		}
	case err == nil && changed == 0:
		// A version may differ, a row may be locked, or the server may be a replica. The count does not tell which, so
		// leave the writes to a transaction.
		return false
	case err == nil:
		sh.db.Fail(writes, fmt.Errorf("the server has changed %d rows, want 0 or %d", changed, len(writes)), sqlbase.MayHaveCommitted)
	default:
		// The statement had no effect if the server refused it, or the driver never sent it. Any other error may have
		// come from its commit.
		noEffect := refused(err) || c.unsent(err)
		sh.db.Fail(writes, err, noEffect)
	}
	return true
}

// loneStatement prefers the statement that waits for no row. The other is cheaper, but MySQL cannot limit its
// wait, so its caller would not learn of a lock. In a streak of writes, the next ones report that.
func (sh *shard) loneStatement(writes []*sqlbase.Write) (statement string, args []any) {
	last := sh.lastLone.Load()
	if len(writes) == 1 && last != nil && time.Since(*last) < streakGap {
		return updateOne(writes[0])
	}
	return updateAllOrNone(writes)
}

// fitOneStatement reports whether the writes are few, and only replace existing states.
func fitOneStatement(writes []*sqlbase.Write) bool {
	for _, w := range writes {
		onlyState := len(w.Send) == 0 && len(w.Consume) == 0 && len(w.Requests) == 0 && !w.SetAlarm && !w.SetDocument
		if !onlyState || w.Old == 0 || len(w.State) == 0 || w.Swap != writes[0].Swap {
			return false
		}
	}
	return len(writes) <= maxCases
}

func updateOne(w *sqlbase.Write) (statement string, args []any) {
	set, args := `state = ?`, []any{w.State}
	if !w.Swap {
		set, args = `state = ?, meta = ?`, append(args, blob(w.Meta))
	}
	statement = `UPDATE {table} SET version = version + 1, deleted = NULL, ` + set + ` WHERE id = ? AND version = ? AND NOT {replica}`
	return statement, append(args, w.ID[:], int64(w.Old))
}

// updateAllOrNone returns a statement that first locks and counts the rows which have their expected
// versions. It changes them only if none is missing, so it waits for no row, and its count is the result
// of every write. The name of the count has a prefix, because the application may have added columns.
func updateAllOrNone(writes []*sqlbase.Write) (statement string, args []any) {
	var ids, versions, states, metas []any
	for _, w := range writes {
		ids = append(ids, w.ID[:])
		versions = append(versions, w.ID[:], int64(w.Old))
		states = append(states, w.ID[:], w.State)
		metas = append(metas, w.ID[:], blob(w.Meta))
	}
	if len(ids) == 1 { // the server would lock a single row while it plans, before the count is known
		ids = append(ids, ids[0])
	}
	byID := `CASE id` + strings.Repeat(` WHEN ? THEN ?`, len(writes)) + ` END`
	expected := `id IN ` + params(len(ids)) + ` AND version = ` + byID
	locked := `SELECT COUNT(*) AS clusterluck_count FROM {table} AS l FORCE INDEX (PRIMARY) WHERE ` + expected + string(skipLocked)
	set, values := `state = `+byID, states
	if !writes[0].Swap {
		set, values = set+`, meta = `+byID, append(values, metas...)
	}
	statement = `UPDATE (` + locked + `) AS locked STRAIGHT_JOIN {table} FORCE INDEX (PRIMARY)` +
		` SET version = version + 1, deleted = NULL, ` + set + ` WHERE clusterluck_count = ? AND NOT {replica} AND ` + expected
	return statement, slices.Concat(ids, versions, values, []any{len(writes)}, ids, versions)
}
