package compat

import (
	"context"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/queue"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// The floor is the earliest Due that a pass normally reads; see [queue.Floor]. A header is a row without its body.

const (
	// A sweep keeps up to maxHeaders rows. A key gets maxKeyHeaders of the first half, and minKeyHeaders
	// of the second, so that backlogs leave room for other keys.
	maxHeaders    = 16384
	maxKeyHeaders = 512
	minKeyHeaders = 2

	// A pass asks the store to skip up to maxSkipped keys, each after it has read skipAfter of its rows in vain.
	maxSkipped = 512
	skipAfter  = 16

	// rowCost is the time by which each row of a pass without a floor delays the next such pass.
	rowCost = time.Millisecond
)

// A sweep finds rows in a store that can list them only in the order of Due. It reads the rows of all hosts
// in passes, keeps the headers of its own, and offers those key by key.
//
// A pass normally starts where the previous one has ended. If a key has had more rows than the sweep keeps,
// and those are done, a pass starts at the first row that was left, and jumps ahead once it has enough again.
type sweep struct {
	kind   string
	leases store.Leases
	queue.Reads

	headers map[string]store.Row // by ID
	byKey   map[string][]string  // their IDs, the alarm first
	turns   []string             // the keys of byKey, in the order of their turns
	left    map[string]time.Time // for each key with further rows, the Due of the first

	pass *pass // nil between two
}

// A pass is one scan up to the present.
type pass struct {
	queue.Pager
	began   time.Time
	floor   time.Time
	resumed map[string]bool // the keys for which it has started below the floor, and that need more rows
	unused  map[string]int  // counts the rows that it has read in vain, by key
	rows    int
	found   bool
	repeat  bool // a row may have been added behind it
}

func (a leaseAdapter) NewFinder() queue.Finder {
	return &sweep{
		kind: a.config.Kind, leases: a.leases,
		headers: make(map[string]store.Row), byKey: make(map[string][]string), left: make(map[string]time.Time),
	}
}

// Find implements [queue.Finder]. Unless the host is full, it reads one page if a read is due and the sweep has room,
// and then offers the kept rows to the host. The argument polled makes a read due at once. Progress.Next tells the
// caller when to call again.
func (s *sweep) Find(ctx context.Context, d queue.Demand, polled bool) (queue.Progress, error) {
	// Apply the host's hints. A row that has been added may not be committed yet, so Wake plans several reads in quick
	// succession. Expect plans a read for the time at which a known row becomes due.
	if d.Enqueued {
		s.Wake()
	}
	if d.Enqueued || polled {
		s.readAgain()
	}
	s.Expect(d.Expected)
	later := time.Now().Add(policy.PollInterval)

	// The host is full. Contended tells it that stored rows may be waiting, so that new messages do not overtake them.
	if d.Limit == 0 {
		return queue.Progress{Next: later, Contended: len(s.headers) > 0 || s.Due()}, nil
	}
	if s.Due() && len(s.headers) < maxHeaders {
		if err := s.read(ctx, d.Share); err != nil {
			return queue.Progress{}, err
		}
	}

	taken, contended := s.offer(d)
	p := queue.Progress{Next: s.Next(), Contended: contended, Upcoming: s.Upcoming}
	switch {
	case taken > 0: // there may be more
		p.Next = time.Now()
	case len(s.headers) >= maxHeaders: // reading more is pointless until the host has room
		p.Next = later
	}

	// An idle queue is left to the poll that all kinds share, unless its reads are so slow that they would delay that
	// poll.
	p.Idle = s.Idle() && len(s.headers) == 0 && !s.Slow()
	return p, nil
}

// readAgain asks for a pass. One in progress may already be beyond the new row, so another must follow it.
func (s *sweep) readAgain() {
	s.Hurry()
	if s.pass != nil {
		s.pass.repeat = true
	}
}

// offer offers the kept rows key by key, in round-robin order, and counts those that the host has taken or
// ignored. A key that is full moves to the back, so its backlog delays no other key. If the host is full,
// the key stays in front, and gets the next free slot. The result contended reports that case.
func (s *sweep) offer(d queue.Demand) (taken int, contended bool) {
	for range len(s.turns) {
		if taken >= d.Limit {
			break
		}
		key := s.turns[0]
		ids := s.byKey[key]
		for len(ids) > 0 {
			row := s.headers[ids[0]]

			// A backlogged key cannot take another message, so it counts as full without an offer. The key's alarm is
			// exempt from that limit.
			verdict := queue.KeyFull
			if row.IsAlarm() || !d.Backlogged[key] {
				verdict = d.Offer(row)
			}
			if verdict == queue.HostFull {
				s.byKey[key] = ids
				return taken, true
			}
			if verdict == queue.KeyFull {
				break
			}
			delete(s.headers, row.ID)
			ids = ids[1:]
			taken++
		}
		s.endTurn(key, ids)
	}
	return taken, false
}

// endTurn moves the first key, of which the given rows remain, behind the others.
func (s *sweep) endTurn(key string, ids []string) {
	s.turns = s.turns[1:]
	if len(ids) > 0 {
		s.byKey[key] = ids
		s.turns = append(s.turns, key)
		return
	}
	delete(s.byKey, key)
	if _, more := s.left[key]; more {
		s.readAgain()
	}
}

// read reads one page of the pass, which it begins if necessary. A pass is one paged read of the queue in the order of
// Due, up to the present. Its floor is the earliest Due that a read normally asks for.
func (s *sweep) read(ctx context.Context, share *queue.Share) error {
	if s.pass == nil {
		s.pass = s.newPass()
	}
	p, began := s.pass, time.Now()
	rows, now, full, err := p.Page(ctx, s.leases)
	if err != nil {
		return err
	}
	s.Observe(p.floor, time.Since(began)) // if a read without a floor is slow, the next such read comes later

	// Keep the due rows of this host. skip counts each other row for its key, and makes later pages omit a key whose
	// count is high.
	due, upcoming := queue.SplitAt(rows, now)
	p.rows += len(due)
	for _, row := range due {
		if !share.Has(row.Key) || !s.keep(row) { // another host owns the key, or the key has enough headers
			p.skip(row.Key, 1)
		}
	}

	if moreAreDue := full && len(upcoming) == 0; moreAreDue {
		s.continuePass(p, now)
		return nil
	}

	// The pass has reached the present. The next one starts Overlap before now, because a row becomes visible only when
	// its transaction commits, some time after its Due. The host's first upcoming row tells when to read again.
	s.endPass(now.Add(-queue.Overlap))
	s.ExpectFirst(upcoming, now, share, full)
	return nil
}

// continuePass decides where p, the current pass, goes on after a page that was full of due rows. Now is the store's
// time.
func (s *sweep) continuePass(p *pass, now time.Time) {
	// The pass began below the floor only for the resumed keys, whose rows an earlier pass has left in the store. Once
	// they all have enough rows, it jumps to the floor.
	if len(p.resumed) == 0 && p.Query.From.Before(p.floor) {
		p.Query.From = p.floor
	}

	// Only a new pass goes back to the rows that keep has left in the store. If rows arrive faster than they run,
	// this pass never reaches the present, and the keys of the left rows would starve. So end the pass early once
	// the sweep is full.
	//
	// That helps only if p.repeat has asked for a new pass, as it does when such a key has run out of kept rows.
	// Otherwise the pass keeps its place. The new floor must not lie beyond the rows that this pass has read.
	if p.repeat && len(s.headers) >= maxHeaders {
		s.endPass(policy.Earliest(now.Add(-queue.Overlap), p.Query.From))
	}
}

// newPass starts at the floor, or earlier if a key needs the rows that keep has left in the store. Those
// can lie below the floor, where they would wait for the next pass without one. If such a key still has
// headers, the pass asks the store to skip it instead.
func (s *sweep) newPass() *pass {
	p := &pass{began: time.Now(), floor: s.From(), resumed: make(map[string]bool), unused: make(map[string]int)}
	p.Query = store.QueueQuery{Kinds: []string{s.kind}, From: p.floor, Within: policy.Lookahead}
	for key, due := range s.left {
		if len(s.byKey[key]) > 0 {
			p.skip(key, skipAfter)
			continue
		}
		delete(s.left, key)
		p.resumed[key] = true
		p.Query.From = policy.Earliest(p.Query.From, due)
	}
	return p
}

// endPass ends a pass that has seen the rows before the given Due.
func (s *sweep) endPass(reached time.Time) {
	p := s.pass
	s.pass = nil
	s.Earliest = reached
	if p.floor.IsZero() {
		s.DelayFull(min(time.Duration(p.rows)*rowCost, queue.MaxFullInterval))
	}
	s.Rest(p.began, p.found)
	if p.repeat {
		s.Hurry()
	}
}

// keep stores the header of a row and reports true, unless the row's key already has enough headers. Without that
// limit, one key with 100,000 due rows would fill the sweep, and the rows of all other keys would wait behind them.
// Once a row of a key has been left in the store, the key's later messages are left too, so that they do not overtake
// the row.
func (s *sweep) keep(row store.Row) bool {
	if _, known := s.headers[row.ID]; known {
		s.headers[row.ID] = row
		return true
	}

	ids, limit := s.byKey[row.Key], maxKeyHeaders
	if len(s.headers) >= maxHeaders/2 {
		limit = minKeyHeaders
	}
	firstLeftDue, leftEarlierRow := s.left[row.Key]
	switch {
	case row.IsAlarm(): // it goes before the key's messages
		s.byKey[row.Key] = slices.Insert(ids, 0, row.ID)
	case leftEarlierRow || len(ids) >= limit:
		s.left[row.Key] = policy.Earliest(row.Due, firstLeftDue) // Earliest ignores a zero second argument
		delete(s.pass.resumed, row.Key)                          // the key needs no more rows from below the floor
		return false
	default:
		s.byKey[row.Key] = append(ids, row.ID)
	}

	if len(ids) == 0 {
		s.turns = append(s.turns, row.Key) // the key joins the round-robin order
	}
	s.headers[row.ID] = row
	s.pass.found = true
	return true
}

// skip counts rows of a key that the sweep does not keep. After skipAfter of them, it asks the store to
// omit the key. The pass would otherwise page through the key's whole backlog before it reached any later
// row.
func (p *pass) skip(key string, rows int) {
	if len(p.unused) >= maxHeaders { // these keys have few rows each
		clear(p.unused)
	}
	p.unused[key] += rows
	if p.unused[key] == skipAfter && len(p.Query.Skip) < maxSkipped {
		p.Query.Skip = append(p.Query.Skip, key)
	}
}
