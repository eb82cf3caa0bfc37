package mysqlstore

import (
	"database/sql"
	"errors"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// This file writes a batch in one transaction. It names each row by a [ref], which has the row's ID and its home. The
// home is the ID of the key that the row belongs to, and selects the row's shard.

// noUpsert is the suffix of a plain INSERT, which fails if a row exists.
const noUpsert = ""

// A batch is the transaction of some writes to one shard. It first locks their rows, and omits each write
// that has a conflict or would have to wait. It then writes each table with a few statements.
type batch struct {
	conn
	writes []*sqlbase.Write // those that have not been omitted

	queued, documents presence
	rejected          map[string]bool // the IDs of the documents that have failed the transaction
}

// A presence lists the existing rows among those that a batch needs, and whether it has locked each.
type presence map[ref]bool

func (p presence) has(r ref) bool {
	_, exists := p[r]
	return exists
}

// busy reports whether another transaction has locked the row.
func (p presence) busy(r ref) bool { return p.has(r) && !p[r] }

// apply locks the rows of the batch, drops the writes that conflict or are blocked, and writes the others.
func (b *batch) apply() error {
	// Lock the states before any other row, for two reasons. On Vitess, the first shard that a transaction uses decides
	// its two-phase commit, and that should be the shard of the states. Also, another commit changes a key's alarm and
	// document while it holds the state's lock, so a snapshot that is taken after this lock has their latest rows.
	if err := b.lockStates(); err != nil {
		return err
	}
	if err := b.lockDependents(); err != nil {
		return err
	}

	// Read the server's time, in Unix microseconds, if a write stores it. The ID selects the server to ask. All writes
	// are on one shard, so the ID of any write will do.
	var now int64
	if slices.ContainsFunc(b.writes, needsTime) {
		var err error
		if now, err = b.now(string(b.writes[0].ID[:])); err != nil {
			return err
		}
	}

	if err := b.writeStates(now); err != nil {
		return err
	}
	if err := b.writeDocuments(); err != nil {
		return err
	}
	if err := b.writeRequests(); err != nil {
		return err
	}
	return b.writeQueue(now)
}

// needsTime reports whether w stores the server's time, which costs a round trip.
func needsTime(w *sqlbase.Write) bool {
	createsOrDeletes := !w.OmitRecord && (w.Old == 0 || len(w.State) == 0)
	return createsOrDeletes || len(w.Send) > 0
}

// lockStates locks the existing states of the writes, and removes two groups of writes from the batch. A write has a
// conflict if the stored version is not w.Old, which is 0 for a key that should have no row. A write is postponed to a
// later batch if another transaction has locked its row.
func (b *batch) lockStates() error {
	// Lock the rows that should exist. findMap returns one column of the rows that it finds, by ID.
	var expected []ref
	for _, w := range b.writes {
		if w.Old > 0 {
			expected = append(expected, stateRef(w.ID[:]))
		}
	}
	locked, err := b.conn.findMap[uint64](statesTable, `version`, expected, skipLocked)
	if err != nil {
		return err
	}

	// A replica may not have received a row yet, which must not look like a conflict. findMap fails on a replica, but
	// its check is a column of the result. So an empty result needs a separate check.
	if len(locked) == 0 {
		if err := b.checkPrimary(); err != nil {
			return err
		}
	}

	// SKIP LOCKED omits both a missing row and a row that another transaction has locked. To tell them apart, read the
	// remaining rows without a lock. This read also checks the keys that should have no row yet.
	var others []ref
	for _, w := range b.writes {
		if locked[string(w.ID[:])] == 0 {
			others = append(others, stateRef(w.ID[:]))
		}
	}
	unlocked, err := b.conn.findMap[uint64](statesTable, `version`, others, noLock)
	if err != nil {
		return err
	}

	// A row is in at most one of the two maps, and a missing row has version 0. For a conflict it is enough to drop the
	// write: the batcher reports a conflict for each write that gets neither a version nor an error.
	var kept []*sqlbase.Write
	for _, w := range b.writes {
		lockedVersion := locked[string(w.ID[:])]
		unlockedVersion := unlocked[string(w.ID[:])]
		switch {
		case max(lockedVersion, unlockedVersion) != w.Old: // a conflict
		case unlockedVersion > 0: // the row exists, but could not be locked
			w.Postpone(b.rowLock(statesTable))
		default:
			kept = append(kept, w)
		}
	}
	b.writes = kept
	return nil
}

// lockDependents locks the messages, alarms and documents that the writes change. It removes a write from the batch, as
// a conflict, if a message that the write consumes is gone. It postpones a write if another transaction has locked one
// of its rows.
func (b *batch) lockDependents() (err error) {
	var queued, documents []ref
	for _, w := range b.writes {
		queued = append(queued, consumed(w)...)
		if w.SetAlarm {
			queued = append(queued, alarmRef(string(w.ID[:])))
		}
		if w.SetDocument {
			documents = append(documents, stateRef(w.ID[:]))
		}
	}
	if len(queued)+len(documents) == 0 {
		return nil
	}

	// Record which of these rows exist, and which are busy. The later steps of apply use that too.
	if b.queued, err = b.lockExisting(queueTable, queued, skipLocked); err != nil {
		return err
	}
	if b.documents, err = b.lockExisting(docsTable, documents, skipLocked); err != nil {
		return err
	}

	// Keep the writes whose rows are all available. A write that is dropped without an error counts as a conflict.
	var kept []*sqlbase.Write
	missing := func(r ref) bool { return !b.queued.has(r) }
	for _, w := range b.writes {
		// A document has the same ID as its key's state.
		switch messages, documentRow := consumed(w), stateRef(w.ID[:]); {
		case slices.ContainsFunc(messages, missing): // a conflict
		case slices.ContainsFunc(messages, b.queued.busy), b.queued.busy(alarmRef(string(w.ID[:]))):
			w.Postpone(b.rowLock(queueTable))
		case b.documents.busy(documentRow):
			w.Postpone(b.rowLock(docsTable))
		default:
			kept = append(kept, w)
		}
	}
	b.writes = kept
	return nil
}

func consumed(w *sqlbase.Write) (refs []ref) {
	for _, id := range w.Consume {
		refs = append(refs, ref{id: id, home: string(w.ID[:])})
	}
	return refs
}

// lockExisting locks those of the rows that exist.
func (c conn) lockExisting(t table, refs []ref, mode lockMode) (presence, error) {
	columns := `id, ` + t.home + ` AS owner`
	scan := func(rows *sql.Rows, r *ref) error { return rows.Scan(&r.id, &r.home) }
	existing, err := c.find(t, columns, refs, noLock, scan)
	if err != nil {
		return nil, err
	}
	locked, err := c.find(t, columns, existing, mode, scan)
	p := make(presence, len(existing))
	for _, r := range existing {
		p[r] = false
	}
	for _, r := range locked {
		p[r] = true
	}
	return p, err
}

// writeStates writes the states, and sets the version of each write. The argument now is the server's time in Unix
// microseconds.
//
// A write comes from Commit, or from Swap, which serves the kinds without handlers. A Swap leaves the metadata as it
// is, starts a new row at version 1, and records no time of deletion.
func (b *batch) writeStates(now int64) error {
	var created, swapped, committed [][]any
	for _, w := range b.writes {
		w.Version = w.Old + 1

		// A purge removes the row of a deleted key, and its version with it. If a new row started at 1 again, a writer
		// with a version from before the purge could match the new row. So Commit starts a row at the current time.
		if w.Old == 0 && !w.Swap {
			w.Version = uint64(max(1, now))
		}
		r := entity.StoredRecord{Kind: w.Kind, Key: w.Key, State: w.State, Meta: w.Meta, Version: w.Version}
		if len(w.State) == 0 && !w.Swap { // a commit with an empty state deletes the key
			r.Deleted = time.UnixMicro(now)
		}
		switch row := stateValues(w.ID[:], &r); {
		case w.OmitRecord:
			// The write changes only the queue, and expects the key to have no row, which lockStates has confirmed. If
			// another transaction creates the row meanwhile, this write counts as the earlier of the two.
		case w.Old == 0:
			created = append(created, row)
		case w.Swap:
			swapped = append(swapped, row)
		default:
			committed = append(committed, row)
		}
	}

	if err := b.createStates(created); err != nil {
		return err
	}

	// The remaining rows exist and are locked. An upsert updates many of them with one statement.
	if err := b.insert(statesTable, swapped, replacing("version", "deleted", "state")); err != nil {
		return err
	}
	return b.insert(statesTable, committed, statesTable.replace)
}

// createStates inserts new rows without an upsert, so that a concurrent creation fails instead of being overwritten.
func (b *batch) createStates(rows [][]any) error {
	err := b.insert(statesTable, rows, noUpsert)
	if number(err) == duplicateEntry {
		return errRaced
	}
	if lock := sqlbase.AsLock(err); lock != nil {
		lock.NewStates = true // the lock has blocked the creation of states
	}
	return err
}

// writeDocuments writes the documents. If the table rejects any, it records them in b.rejected, and returns an error that
// wraps entity.ErrDocument.
func (b *batch) writeDocuments() error {
	var documents []document
	for _, w := range b.writes {
		if w.SetDocument {
			documents = append(documents, document{stateRef(w.ID[:]), w.Kind, w.Key, w.Document})
		}
	}
	err := b.setDocuments(documents, b.documents)
	if !errors.Is(err, entity.ErrDocument) {
		return err
	}

	// The error does not tell which document was rejected. The server has rolled back only the failed statement, so write
	// the documents one at a time to find out. These writes do not last, because the caller rolls the transaction back.
	// The statements that succeeded may have made b.documents outdated, so replaceDocuments looks for each row again.
	b.rejected = make(map[string]bool)
	for _, d := range documents {
		singleErr := b.replaceDocuments([]document{d})
		if errors.Is(singleErr, entity.ErrDocument) {
			b.rejected[d.id] = true
		} else if singleErr != nil {
			return singleErr
		}
	}

	// The loop may find no rejected document, because it writes in another order than setDocuments, which writes the new
	// documents last. For example, a foreign key may require a new document before a replaced one.
	//
	// The caller repeats each rejected write alone, and the other writes together. With no rejected write, it would send
	// the same batch and fail again. So mark the first document as rejected, which splits the batch.
	if len(b.rejected) == 0 {
		b.rejected[documents[0].id] = true
	}
	return err
}

// writeQueue deletes the consumed messages, sets or deletes the alarms, and inserts the sent messages. The argument now
// is the server's time in Unix microseconds.
func (b *batch) writeQueue(now int64) error {
	var removed []ref
	var alarms, sent [][]any
	const noAttempts = 0
	for _, w := range b.writes {
		removed = append(removed, consumed(w)...)
		for _, m := range w.Send {
			created, due := sqlbase.SentTimes(&m, now)
			sent = append(sent, queueValues(queueRef(&m), &m, noAttempts, created, due))
		}
		if !w.SetAlarm {
			continue
		}

		// A zero w.Alarm deletes the key's alarm.
		switch alarm := alarmRef(string(w.ID[:])); {
		case !w.Alarm.IsZero():
			// The row of an alarm has no method, and has the alarm's time in both columns created and due.
			at := sqlbase.AlarmTime(w.Alarm).UnixMicro()
			alarms = append(alarms, queueValues(alarm, &entity.Message{Kind: w.Kind, Key: w.Key}, noAttempts, at, at))
		case b.queued.has(alarm): // deleting a missing row could lock the gap around it
			removed = append(removed, alarm)
		}
	}

	if _, err := b.remove(queueTable, removed); err != nil {
		return err
	}
	if err := b.insert(queueTable, alarms, queueTable.replace); err != nil {
		return err
	}
	return b.insert(queueTable, sent, noUpsert)
}
