package mysqlstore

import (
	"database/sql"
	"errors"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// A ref identifies a row. Its home is the ID of the key that the row belongs to, which selects the row's shard.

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
	// Lock the states first, for two reasons. On Vitess, their shard then decides a two-phase commit. And a snapshot
	// that is taken after their locks has the latest alarms and documents.
	if err := b.lockStates(); err != nil {
		return err
	}
	if err := b.lockDependents(); err != nil {
		return err
	}

	// Read the time of the shard's server. All writes are on that shard, so any of their IDs selects it.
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

// lockStates locks the states that the writes expect. It removes from the batch the writes that conflict, and postpones
// those whose row another transaction has locked.
func (b *batch) lockStates() error {
	// Lock the rows that should exist. The map has their versions, by ID.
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

	// A replica may lack a row, which must not look like a conflict. findMap detects a replica only if it finds a row, so
	// an empty result needs a check of its own.
	if len(locked) == 0 {
		if err := b.checkPrimary(); err != nil {
			return err
		}
	}

	// SKIP LOCKED omits a locked row as it does a missing one. A read without a lock tells them apart. It also covers the
	// rows that should not exist yet.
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

	// A row is in at most one of the two maps, and a missing row has version 0. A write that is dropped without an error
	// counts as a conflict.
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
		switch messages, own := consumed(w), stateRef(w.ID[:]); {
		case slices.ContainsFunc(messages, missing): // a conflict
		case slices.ContainsFunc(messages, b.queued.busy), b.queued.busy(alarmRef(own.id)):
			w.Postpone(b.rowLock(queueTable))
		case b.documents.busy(own):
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

// writeStates writes the states, and sets the version of each write. Now is the server's time in Unix microseconds.
func (b *batch) writeStates(now int64) error {
	var created, swapped, committed [][]any
	for _, w := range b.writes {
		w.Version = w.Old + 1

		// A purge removes the row of a deleted key, with its version. If a new row started at 1 again, an outdated
		// version could match it, so it starts at the current time instead. A write by Swap, which serves the kinds
		// without handlers, still starts at 1, and leaves the metadata as it is.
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
		single := b.replaceDocuments([]document{d})
		if errors.Is(single, entity.ErrDocument) {
			b.rejected[d.id] = true
		} else if single != nil {
			return single
		}
	}

	// Each document may have passed, because the order has changed. For example, a foreign key may require a new document
	// before a replaced one, whereas setDocuments writes the new documents last. The caller repeats the rejected writes
	// alone and the others together, so name any one, or the same batch would fail again.
	if len(b.rejected) == 0 {
		b.rejected[documents[0].id] = true
	}
	return err
}

// writeQueue deletes the consumed messages, sets or deletes the alarms, and inserts the sent messages.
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
		switch alarm := alarmRef(string(w.ID[:])); {
		case !w.Alarm.IsZero():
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
