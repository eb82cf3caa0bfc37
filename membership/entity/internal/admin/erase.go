package admin

import (
	"context"

	"github.com/clusterluck/clusterluck/membership/entity/internal/commit"
	"github.com/clusterluck/clusterluck/membership/entity/internal/dedup"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// EraseEvent erases a key. It goes to the hosts of all kinds, because a message in memory waits at its sender, and
// to the key's owner. Reply.Count counts the state and the messages.
const EraseEvent = "erase"

func (h *Host) handleErase(ctx context.Context, q Request) (r Reply, err error) {
	key := string(q.Key)
	if q.AtOwner {
		r.Count, err = h.erase(ctx, key)
	} else {
		r.Count, err = h.Outbox.DropMessages(ctx, q.Kind, key, false)
	}
	if err != nil || h.Kind != q.Kind && r.Count == 0 {
		return r, err
	}
	return r, h.Outbox.ForgetErrors(ctx, key)
}

// erase erases a key at its owner, and counts its messages and its state. A handler that still runs on another host
// cannot commit afterward, because the version has changed, or its message is gone.
func (h *Host) erase(ctx context.Context, key string) (count int, _ error) {
	// CheckState returns the alarms that the key will have without a state. A pinned key may have some.
	alarms, err := h.Program.CheckState(key, nil)
	if err != nil {
		return 0, err
	}

	h.preemptElsewhere(key) // cuts short a handler at the key's previous owner
	hadData := false

	// withState stops the key's entity, and calls the function with its last state while no handler can run.
	err = h.withState(ctx, key, func(c commit.Committer, old commit.Snapshot) (err error) {
		// Delete the messages first. If only the state were deleted before a failure, they could create the key again.
		const includeStored = true
		count, err = h.Outbox.DropMessages(ctx, h.Kind, key, includeStored)
		if err != nil {
			return err
		}
		if count > 0 || old.Alarm != 0 || len(old.State) > 0 { // the key had a message, an alarm or a state
			hadData = true
		}

		states, err := h.eraseRecord(ctx, c, key, old, alarms)
		count += states
		return err
	})

	if err == nil {
		h.Log.Warn("an operator erased an entity") // its key may be personal data too
	}

	// Hosts that share the store, but that this request cannot reach, may still hold the key's rows or its state. The
	// method recall writes a notice to the store, which makes those hosts give up both. A key without data needs none.
	if err == nil && hadData {
		err = h.recall(ctx)
	}
	return count, err
}

// eraseRecord deletes old, the last state of a key, and the document that Kind.Document has derived from it. The key
// gets the given alarms. It keeps its request IDs and its receipts, without their replies, and the occurrences of its
// alarms. In store mode, eraseRecord writes nothing for a key that was never stored.
//
// The result states is 1 if the key had a state, and otherwise 0.
func (h *Host) eraseRecord(ctx context.Context, c commit.Committer, key string, old commit.Snapshot, alarms []store.AlarmTime) (states int, _ error) {
	record, err := h.States.committed(ctx, key, "")
	neverWritten := h.Commits.Durable() && record.Version == 0 // a write would only add the key's name
	if err != nil || neverWritten {
		return 0, err
	}
	if len(old.State) > 0 {
		states = 1
	}

	next := h.successor(key, old, nil, alarms)
	next.Document, err = h.noDocument(ctx, key, record)
	if err != nil {
		return states, err
	}
	return states, c.Erase(ctx, next)
}

// noDocument returns the write that deletes a key's document, even if only another release has a Kind.Document.
func (h *Host) noDocument(ctx context.Context, key string, r store.Record) (*store.Document, error) {
	meta, _ := dedup.ParseMeta(r.Meta) // unreadable metadata is replaced
	if meta.Document == (dedup.DocumentHash{}) || h.Program.Schema().Documents {
		return h.Program.DocumentOf(key, nil)
	}
	pages, err := h.pages()
	if err != nil {
		return nil, err
	}
	return &store.Document{Force: true}, pages.EnableDocuments(ctx)
}
