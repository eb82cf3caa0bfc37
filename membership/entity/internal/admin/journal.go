package admin

import (
	"context"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/commit"
	"github.com/clusterluck/clusterluck/membership/entity/internal/pause"
	"github.com/clusterluck/clusterluck/transport"
)

// JournalEvent begins the [commit.Journal] of the hold Request.Name, which ends with it. The delivery to all of
// Request.Kinds must be quiet, or the journal could undo the run of a message that is gone. Reply.Hosts names the
// hosts that have a journal, which [PartJournal] reads.
const JournalEvent = "journal"

// journalPageBytes limits a page of a journal.
const journalPageBytes = 4 << 20

// A JournalPage holds consecutive entries of a [commit.Journal].
type JournalPage struct {
	Before  []SenderRow   `cbor:"1,keyasint,omitempty"`
	Sent    []string      `cbor:"2,keyasint,omitempty"`
	InDoubt []string      `cbor:"3,keyasint,omitempty"`
	Unsent  []ExportedRow `cbor:"4,keyasint,omitempty"` // it may include messages in Sent
	Next    int           `cbor:"5,keyasint,omitempty"` // the position of the next page
	More    bool          `cbor:"6,keyasint,omitempty"` // that has entries already
}

// A SenderRow is a key as it was before its first send.
type SenderRow struct {
	Row     ExportedRow `cbor:"1,keyasint"`
	Version uint64      `cbor:"2,keyasint,omitempty"` // 0 in memory mode
}

func (h *Host) handleJournal(ctx context.Context, q Request) (Reply, error) {
	if h.Pause == nil { // without handlers, the kind sends no messages
		return Reply{}, nil
	}

	// The check follows the beginning, so that no journal outlives a hold that has just ended.
	j, began := h.Journals.Begin(q.Name)
	if _, held := h.Pause.Arrivals(q.Name); !held {
		h.Journals.End(q.Name)
		return Reply{}, errNoHold
	}
	if j.Await(ctx) != nil {
		return Reply{}, fmt.Errorf("%w: a commit of kind %q is still running", transport.ErrTimeout, h.Kind)
	}

	if began {
		for _, m := range h.Messages.Unsent(q.Kinds) {
			j.Add(commit.Entry{Unsent: &m})
		}
	}
	return Reply{Hosts: []pause.Host{{Node: h.Self, Instance: h.Instance}}}, nil
}

// exportJournal returns a page of the journal q.Name, in which the host records its sends during an export. The page
// begins at the position q.Limit.
func (h *Host) exportJournal(_ context.Context, q Request) (Reply, error) {
	j := h.Journals.Get(q.Name)
	if j == nil {
		return Reply{}, errNoHold
	}
	entries, more, err := j.Read(q.Limit, journalPageBytes)
	if err != nil {
		return Reply{}, err
	}

	page, now := JournalPage{Next: q.Limit + len(entries), More: more}, time.Now()
	for _, e := range entries {
		switch {
		case e.Sent != "": // the ID of a message that was sent during the export
			page.Sent = append(page.Sent, e.Sent)
		case e.InDoubt != "": // the ID of an earlier message, whose commit may yet take effect
			page.InDoubt = append(page.InDoubt, e.InDoubt)
		case e.Unsent != nil:
			// The message was waiting in the host's memory when the journal began. All such messages of one export name
			// the same source, so that an import can write them together. Holder names this host, so that an import can
			// tell whether the host still runs, and so may have delivered the message.
			row := messageRow("memory-"+q.Name, *e.Unsent)
			row.Row.Message.Holder = holderName(h.Kind, h.Instance)
			page.Unsent = append(page.Unsent, row)
		default:
			// The entry holds the record of a key from before it sent a message.
			row, _ := recordRow(h.Kind, e.Key, e.Before, now)
			page.Before = append(page.Before, SenderRow{row, e.Before.Version})
		}
	}
	return Reply{Journal: &page}, nil
}

// toJournal forwards a request for a journal to the node q.Reader.
func (g *Gateway) toJournal(ctx context.Context, q Request) (Reply, error) {
	if q.Local {
		return g.serveLocal(ctx, q, (*Host).exportJournal)
	}
	q.Local = true
	return Client{g.cluster.Kernel(), q.Reader}.Export(ctx, q)
}
