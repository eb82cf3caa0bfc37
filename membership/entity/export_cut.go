package entity

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/clusterluck/clusterluck/membership/entity/internal/admin"
)

// scanBatchBytes is the size of the states in memory that share one update of the journal.
const scanBatchBytes = 1 << 20

// A cut is the part of an export that has every message exactly once: in its queue, or in its effect on a state.
//
//  1. It suspends the delivery to all its kinds, and waits for the running handlers. No message ends from then on.
//  2. The hosts begin their journals, by which the cut undoes each send from then on.
//  3. It reads the states, and then the messages.
//  4. It checks that the hold has lasted, and that no send has escaped the journals.
type cut struct {
	*exporter
	stores   [][]string // the kinds of each store
	inMemory []string

	hold    *exportHold
	journal *exportJournal
	initial messageSet // the stored messages before the states were read
	final   messageSet // those that were exported

	states map[string]map[string]bool // the exported keys of each kind in memory
}

// exportCut exports stored kinds and kinds in memory as one consistent [cut]. Each element of stores lists the kinds
// with handlers that share one store. An [exportHold] suspends the delivery to all of the kinds meanwhile.
func (x *exporter) exportCut(ctx context.Context, stores [][]string, inMemory []string) error {
	c := &cut{exporter: x, stores: stores, inMemory: inMemory, hold: newExportHold(x.admin, x.wait())}
	c.states = make(map[string]map[string]bool)
	defer c.hold.release()

	// Let the pending messages in memory finish. Then suspend delivery, so that no message takes effect while the states
	// are read.
	err := x.awaitMessages(ctx, inMemory)
	if err == nil {
		err = c.begin(ctx)
	}
	if err != nil {
		// The export has failed. But the states in memory may be the only copies, so yield them before returning the
		// error. The scan cannot be consistent with the messages anyway, so let delivery resume first.
		c.hold.release()
		return cmp.Or(x.scanKinds(ctx, inMemory), err)
	}

	// Each exported row counts as progress. The hold ends, and delivery resumes, if the export makes no progress for
	// maxExportStall, as when nothing reads its output.
	x.advance = c.hold.advance
	defer func() { x.advance = nil }()

	// Export the states, and then the messages.
	for _, kind := range inMemory {
		if err := c.scan(ctx, kind); err != nil {
			return fmt.Errorf("kind %q: %w", kind, err)
		}
	}
	for _, kinds := range stores {
		// One host reads the records of all kinds that share its store. Deleted asks for the keys without a state too,
		// because the journal may have an earlier state for such a key.
		q := admin.Request{Kind: kinds[0], Kinds: kinds, Part: admin.PartRecords, Deleted: true}
		if err := c.visit(ctx, q, func(row admin.ExportedRow) error { return c.emitKey(ctx, row) }); err != nil {
			return err
		}
	}
	if err := c.exportMessages(ctx); err != nil {
		return err
	}
	return c.check(ctx)
}

// begin takes steps 1 and 2, and notes the messages that exist.
func (c *cut) begin(ctx context.Context) error {
	if err := c.hold.begin(ctx, slices.Concat(c.stores...), c.inMemory); err != nil {
		return err
	}
	if err := c.beginJournal(ctx); err != nil {
		return err
	}

	return c.visitMessages(ctx, func(row admin.ExportedRow) error {
		id := row.Row.Message.ID
		if _, doubted := c.journal.inDoubt[id]; doubted {
			c.journal.inDoubt[id] = true
		}
		c.initial.add(id)
		return nil
	})
}

// beginJournal takes step 2. The hosts do not begin at once, so a key that moves could send on one that has begun, and
// then on one that has not. The export would undo both sends, but omit only the first message. A second set of
// journals, which covers that time, detects such a move.
func (c *cut) beginJournal(ctx context.Context) error {
	hold := newExportHold(c.admin, c.wait())
	defer hold.release()
	if err := hold.begin(ctx, slices.Concat(c.stores...), c.inMemory); err != nil {
		return err
	}
	early, err := beginJournal(ctx, hold)
	if err != nil {
		return err
	}

	if c.journal, err = beginJournal(ctx, c.hold); err != nil {
		return err
	}
	if err := early.update(ctx); err != nil {
		return err
	}
	c.journal.lapse = cmp.Or(c.journal.lapse, early.lapse)
	if c.journal.lapse == nil && early.moved {
		c.journal.lapse = ErrMoving
	}
	return nil
}

// scan exports the states of a kind in memory.
func (c *cut) scan(ctx context.Context, kind string) error {
	c.states[kind] = make(map[string]bool)
	emit := func(row admin.ExportedRow) error {
		c.states[kind][string(row.Row.Key)] = len(row.Row.State) > 0 // tells exportMessages whether a receiver has a state
		return c.emit(row)
	}

	// A key that has sent a message since the cut began must be exported with its state from before the first send. The
	// hosts record that state in their journals. So flush reads the journals after the states of a batch have been
	// scanned, and undoSends substitutes the earlier states. Batches keep the number of such reads small.
	var batch []admin.ExportedRow
	var size int
	flush := func() error {
		if err := c.journal.update(ctx); err != nil {
			return err
		}
		if err := forEach(c.journal.undoSends(batch), emit); err != nil {
			return err
		}
		batch, size = batch[:0], 0
		return nil
	}

	var flushErr error
	seen, scanErr := c.scanOnce(ctx, kind, func(key string, state []byte) bool {
		batch = append(batch, admin.ExportedRow{Kind: kind, Row: admin.NewState{Key: []byte(key), State: state}})
		size += len(key) + len(state)
		if size >= scanBatchBytes {
			flushErr = flush()
		}
		return flushErr == nil
	})
	if flushErr == nil {
		flushErr = flush()
	}
	if flushErr != nil {
		return flushErr
	}

	if err := c.emitDeletedSenders(kind, seen, emit); err != nil {
		return err
	}

	// Report a failed scan only now. The states in memory may be the only copies, so the caller gets all that were read.
	return scanErr
}

// emitDeletedSenders emits the keys of a kind that have sent a message and then deleted their state. The scan has not
// seen them, so their earlier states come from the journal.
func (c *cut) emitDeletedSenders(kind string, seen map[string]bool, emit func(admin.ExportedRow) error) error {
	for key, before := range c.journal.before {
		if key.kind == kind && !seen[key.key] {
			if err := emit(before.Row); err != nil {
				return err
			}
		}
	}
	return nil
}

// visit calls f for the rows of all pages of a part, as they were before any send in the journal.
func (c *cut) visit(ctx context.Context, q admin.Request, f func(admin.ExportedRow) error) error {
	return c.visitPages(ctx, q, func(rows []admin.ExportedRow) error {
		if err := c.journal.update(ctx); err != nil {
			return err
		}
		return forEach(c.journal.undoSends(rows), f)
	})
}

// visitMessages is visit for the messages of all stores.
func (c *cut) visitMessages(ctx context.Context, f func(admin.ExportedRow) error) error {
	for _, kinds := range c.stores {
		if err := c.visit(ctx, admin.Request{Kind: kinds[0], Kinds: kinds, Part: admin.PartMessages}, f); err != nil {
			return err
		}
	}
	return nil
}

// exportMessages exports the messages in the stores, and then those in memory.
func (c *cut) exportMessages(ctx context.Context) error {
	err := c.visitMessages(ctx, func(row admin.ExportedRow) error {
		id := row.Row.Message.ID
		if existed, doubted := c.journal.inDoubt[id]; doubted && !existed {
			return fmt.Errorf("%w: a commit that had timed out has sent a message during the export", ErrIncomplete)
		}
		c.final.add(id)
		return c.emit(row)
	})
	if err != nil {
		return err
	}
	return forEach(c.journal.undoSends(c.journal.unsent), func(row admin.ExportedRow) error {
		// The receiver's store gets the effect of the message, so an import into that store must skip it.
		m := row.Row.Message
		m.Store = cmp.Or(c.storeOf[row.Kind], m.Store)
		states, inMemory := c.states[row.Kind]
		m.NewKey = inMemory && !states[string(row.Row.Key)]
		return c.emit(row)
	})
}

// check takes step 4.
func (c *cut) check(ctx context.Context) error {
	// A journal also reports a handoff of messages in memory, which may have passed between two hosts' lists.
	if err := c.journal.update(ctx); err != nil {
		return err
	}
	lapse, err := c.hold.check(ctx)
	if err != nil {
		return err
	}

	// c.initial can have an unrecorded message that a key has sent after a recorded one.
	sent := c.final != c.initial || len(c.journal.before) > 0
	if lapse = cmp.Or(c.journal.lapse, lapse); lapse != nil && sent {
		return fmt.Errorf("%w: messages were sent during the export, and not every host could record that: %w; "+
			"try again, or stop the callers first", ErrIncomplete, lapse)
	}
	return nil
}

func forEach(rows []admin.ExportedRow, f func(admin.ExportedRow) error) error {
	for _, row := range rows {
		if err := f(row); err != nil {
			return err
		}
	}
	return nil
}
