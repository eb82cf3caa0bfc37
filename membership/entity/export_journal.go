package entity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/zeebo/xxh3"

	"github.com/clusterluck/clusterluck/membership/entity/internal/admin"
)

// An exportJournal merges the journals of the hosts during an export; see commit.Journal. After each read of states or
// messages, the export calls update, and then replaces or omits the rows that a send has affected.
//
// If a journal is missing, the export goes on with the entries that it has. It is then consistent only if no
// message has been sent, which the exporter checks at its end.
type exportJournal struct {
	hold    *exportHold
	sources []*journalSource
	moved   bool  // a key has sent on two hosts
	lapse   error // the reason that sends may be missing; nil if none is

	before  map[kindKey]admin.SenderRow
	sent    map[string]bool     // by ID
	inDoubt map[string]bool     // by ID; true once the store is known to have had the message before the states were read
	unsent  []admin.ExportedRow // from the hosts' memory
}

type kindKey struct{ kind, key string }

// A journalSource is the journal of one host.
type journalSource struct {
	kind, node string
	stored     bool
	position   int
}

// beginJournal makes the hosts of a hold record their sends.
func beginJournal(ctx context.Context, h *exportHold) (*exportJournal, error) {
	j := &exportJournal{
		hold:   h,
		before: make(map[kindKey]admin.SenderRow), sent: make(map[string]bool), inDoubt: make(map[string]bool),
	}
	for _, k := range h.kinds {
		r, err := h.send(ctx, admin.JournalEvent, admin.Request{Kind: k.name, Name: h.id, Kinds: h.names()}, h.wait)
		if err != nil && k.wasPaused {
			j.lapse = err
		} else if err != nil {
			return nil, err
		}
		for _, host := range r.Hosts {
			j.sources = append(j.sources, &journalSource{kind: k.name, node: host.Node, stored: k.stored})
		}
	}
	return j, j.update(ctx)
}

// update reads the new entries of all journals. It fails if the journal of a host in memory mode is missing, because
// that host's messages are then missing too. Any other missing journal is recorded in j.lapse.
func (j *exportJournal) update(ctx context.Context) error {
	pages := make([][]admin.JournalPage, len(j.sources))
	errs := make([]error, len(j.sources))
	var readers sync.WaitGroup
	for i, s := range j.sources {
		readers.Go(func() { pages[i], errs[i] = j.read(ctx, s) })
	}
	readers.Wait()

	// If ctx has ended, report its cause instead of treating the failed reads as missing journals. Also report progress
	// to the hold, which lets delivery resume if the export stalls.
	if err := cmp.Or(context.Cause(ctx), j.hold.advance()); err != nil {
		return err
	}

	// Merge the pages here, and not in the readers, because no lock guards the maps of j.
	var complete []*journalSource
	for i, s := range j.sources {
		if errs[i] != nil {
			j.lapse = fmt.Errorf("host %s of kind %q: %v", s.node, s.kind, errs[i])
			if !s.stored {
				return fmt.Errorf("%w: %w", ErrIncomplete, j.lapse)
			}
			continue // drop this journal for good, because rows are about to be exported without its entries
		}
		complete = append(complete, s)
		for _, page := range pages[i] {
			if err := j.add(s, page); err != nil {
				return err
			}
		}
	}
	j.sources = complete
	return nil
}

// read returns the new pages of one journal.
func (j *exportJournal) read(ctx context.Context, s *journalSource) (pages []admin.JournalPage, _ error) {
	ctx, cancel := context.WithTimeout(ctx, j.hold.wait)
	defer cancel()
	for more := true; more; {
		q := admin.Request{Kind: s.kind, Part: admin.PartJournal, Name: j.hold.id, Reader: s.node, Limit: s.position}
		r, err := j.hold.client.Export(ctx, q)
		if err != nil {
			return nil, err
		}
		if r.Journal == nil {
			return nil, errors.New("the reply has no journal")
		}
		pages = append(pages, *r.Journal)
		s.position, more = r.Journal.Next, r.Journal.More
	}
	return pages, nil
}

func (j *exportJournal) add(s *journalSource, page admin.JournalPage) error {
	for _, row := range page.Before {
		key := kindKey{s.kind, string(row.Row.Row.Key)}
		other, moved := j.before[key]
		if moved && !s.stored { // only a store's versions tell which send was the first
			return fmt.Errorf("kind %q: %w", s.kind, ErrMoving)
		}
		j.moved = j.moved || moved
		if !moved || row.Version < other.Version {
			j.before[key] = row
		}
	}
	for _, id := range page.Sent {
		j.sent[id] = true
	}
	for _, id := range page.InDoubt {
		j.inDoubt[id] = false
	}
	j.unsent = append(j.unsent, page.Unsent...)
	return nil
}

// undoSends returns the rows as they were before any send in the journal.
func (j *exportJournal) undoSends(rows []admin.ExportedRow) []admin.ExportedRow {
	rows = slices.DeleteFunc(rows, func(row admin.ExportedRow) bool {
		return row.Row.Message != nil && j.sent[row.Row.Message.ID]
	})
	for i, row := range rows {
		if before, sends := j.before[kindKey{row.Kind, string(row.Row.Key)}]; sends && row.Row.Message == nil {
			rows[i] = before.Row
		}
	}
	return rows
}

// A messageSet summarizes the IDs of some messages, in any order.
type messageSet struct {
	count int
	sum   uint64
}

func (s *messageSet) add(id string) {
	s.count++
	s.sum += xxh3.HashString(id)
}
