package commit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

const (
	// maxJournalBytes limits the entries that an export has yet to read.
	maxJournalBytes = 256 << 20

	// doubtTime is how long a write whose outcome is unknown may still take effect.
	doubtTime = time.Minute
)

// An Entry is one fact in a [Journal]. It has a Key, or one of the other fields.
type Entry struct {
	Key    string       // is about to send its first message since the journal began
	Before store.Record // the record of Key until then

	Sent    string // the ID of a message that is about to be sent
	InDoubt string // the ID of an earlier message, whose commit may yet take effect

	Unsent *store.Message // an earlier message that is still in the host's memory
}

// Size returns the approximate size of e in bytes.
func (e Entry) Size() int {
	const overhead = 64
	size := overhead + len(e.Key) + len(e.Before.State) + len(e.Before.Meta)
	if m := e.Unsent; m != nil {
		size += len(m.Key) + len(m.Body)
	}
	return size
}

// A Journal lets an export undo the sends that one host commits while the export reads.
//
// An export reads the states first, and the messages later. With delivery held, a key affects the others only by its
// sends, so the export is consistent if it has each key from before its first send, and omits the messages since.
// A commit enters its sends before it takes effect. Whatever an export has read is therefore in the journal by the
// time that it reads that.
type Journal struct {
	serial uint64

	mu      sync.Mutex
	earlier int           // the commits in flight that began before the journal
	settled chan struct{} // closed when none is left
	senders map[string]bool
	entries []Entry // those that the export has not acknowledged
	first   int     // the position of entries[0]
	bytes   int
	err     error // the reason that the journal is incomplete
}

// Journals holds the journals of a host, by the IDs of their exports. The zero value has none, and so does nil.
// It is safe for concurrent use. Its lock is taken before that of a Journal.
type Journals struct {
	mu       sync.Mutex
	byID     map[string]*Journal
	open     []*Journal // the values of byID; immutable
	serial   uint64     // of the latest journal
	inFlight int        // the commits with messages
	doubts   []doubt    // oldest first
}

// A doubt is a message whose commit has ended with an unknown outcome.
type doubt struct {
	id string
	at time.Time
}

// A sending is a commit with messages that is in flight.
type sending struct {
	serial   uint64
	journals []*Journal
}

// Begin returns the journal id. If there is none, it begins one, and reports that.
func (js *Journals) Begin(id string) (j *Journal, began bool) {
	js.mu.Lock()
	defer js.mu.Unlock()
	if j := js.byID[id]; j != nil {
		return j, false
	}

	js.serial++
	j = &Journal{serial: js.serial, earlier: js.inFlight, settled: make(chan struct{}), senders: make(map[string]bool)}
	if j.earlier == 0 {
		close(j.settled)
	}
	js.expireDoubtsLocked()
	for _, d := range js.doubts {
		j.Add(Entry{InDoubt: d.id})
	}

	if js.byID == nil {
		js.byID = make(map[string]*Journal)
	}
	js.byID[id] = j
	js.open = append(slices.Clip(js.open), j)
	return j, true
}

// Get returns the journal id, or nil.
func (js *Journals) Get(id string) *Journal {
	js.mu.Lock()
	defer js.mu.Unlock()
	return js.byID[id]
}

// End discards the journal id, if it exists.
func (js *Journals) End(id string) {
	js.mu.Lock()
	defer js.mu.Unlock()
	ended := js.byID[id]
	delete(js.byID, id)
	js.open = slices.DeleteFunc(slices.Clone(js.open), func(j *Journal) bool { return j == ended })
}

// Fail marks all journals as incomplete.
func (js *Journals) Fail(err error) {
	js.mu.Lock()
	defer js.mu.Unlock()
	for _, j := range js.open {
		j.fail(err)
	}
}

// beginSend enters the messages that key is about to commit. It calls before for the key's current record, if a journal
// needs that. A call of endSend must follow the commit. A failure affects only the export.
func (js *Journals) beginSend(key string, messages []store.Message, before func() (store.Record, error)) sending {
	if js == nil {
		return sending{}
	}
	js.mu.Lock()
	js.inFlight++
	s := sending{js.serial, js.open}
	js.mu.Unlock()

	for _, j := range s.journals {
		if !j.hasSender(key) {
			record, err := before()
			if err != nil {
				j.fail(fmt.Errorf("cannot read the state of a key that sends a message: %w", err))
				continue
			}
			j.Add(Entry{Key: key, Before: record})
		}
		for _, m := range messages {
			j.Add(Entry{Sent: m.ID})
		}
	}
	return s
}

// endSend follows a commit. inDoubt holds its messages if its outcome is unknown.
func (js *Journals) endSend(s sending, inDoubt []store.Message) {
	if js == nil {
		return
	}
	js.mu.Lock()
	defer js.mu.Unlock()
	js.inFlight--
	js.expireDoubtsLocked()
	for _, m := range inDoubt {
		js.doubts = append(js.doubts, doubt{m.ID, time.Now()})
	}

	for _, j := range js.open {
		if j.serial > s.serial {
			j.endEarlier(inDoubt)
		}
	}
}

func (js *Journals) expireDoubtsLocked() {
	for len(js.doubts) > 0 && time.Since(js.doubts[0].at) > doubtTime {
		js.doubts = js.doubts[1:]
	}
}

// Await waits for the commits that began before the journal, and so are not in it.
func (j *Journal) Await(ctx context.Context) error {
	select {
	case <-j.settled:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Add appends an entry, unless it repeats a key.
func (j *Journal) Add(e Entry) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.err != nil || j.senders[e.Key] {
		return
	}
	if e.Key != "" {
		j.senders[e.Key] = true
	}
	j.entries = append(j.entries, e)
	j.bytes += e.Size()
	if j.bytes > maxJournalBytes {
		j.failLocked(errors.New("the export reads too slowly for the messages that are being sent"))
	}
}

// Read discards the entries before a position, and returns the next ones, up to about maxBytes. It reports whether
// further ones remain. It fails if the journal is incomplete.
func (j *Journal) Read(position, maxBytes int) (entries []Entry, more bool, _ error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.err != nil {
		return nil, false, j.err
	}
	done := position - j.first
	if done < 0 || done > len(j.entries) {
		return nil, false, fmt.Errorf("invalid position %d in the journal", position)
	}

	for _, e := range j.entries[:done] {
		j.bytes -= e.Size()
	}
	clear(j.entries[:done])
	j.entries, j.first = j.entries[done:], position

	n := 0
	for size := 0; n < len(j.entries) && size < maxBytes; n++ {
		size += j.entries[n].Size()
	}
	return slices.Clone(j.entries[:n]), n < len(j.entries), nil
}

func (j *Journal) hasSender(key string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.senders[key] || j.err != nil
}

func (j *Journal) endEarlier(inDoubt []store.Message) {
	for _, m := range inDoubt {
		j.Add(Entry{InDoubt: m.ID})
	}

	j.mu.Lock()
	defer j.mu.Unlock()
	j.earlier--
	if j.earlier == 0 {
		close(j.settled)
	}
}

func (j *Journal) fail(err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.failLocked(err)
}

func (j *Journal) failLocked(err error) {
	if j.err == nil {
		j.err, j.entries, j.senders = err, nil, nil
	}
}
