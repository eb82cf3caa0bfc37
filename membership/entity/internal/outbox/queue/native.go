package queue

import (
	"context"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/membership/internal/random"
)

// A due row is ready once it has a position, which derives from the hash of its key. Until then it is scheduled. An arc
// is a range of positions that this host owns. The floor is the earliest Due that a read asks for; see [Floor].

const (
	// A page of scheduled rows grows between these bounds while a burst lasts.
	minPromotion = 128
	maxPromotion = 512

	// ownerTime is how long other hosts leave a due row to its owner, which can lease it without a promotion.
	ownerTime = time.Second
)

// A round is the [Finder] that reads rows by their positions, in round-robin order of their keys.
//
// In the order of Due, a key with 100,000 due messages would delay every later row. Instead, a cursor
// circles through the host's arcs, and moves past a key after at most one page. So every key gets a turn in
// each lap, and a backlog costs one seek. Between those reads, the round promotes the scheduled rows that
// have become due.
type round struct {
	kind  string
	table store.QueueTable
	arcs  []store.Arc

	ready, scheduled Reads
	promoteNext      bool // if both reads are due
	contended        bool // ready rows may be waiting for the host to have room; see Progress.Contended

	cursor int64
	lap    lap
	survey survey

	burst  bool // the last page of scheduled rows was full
	newest bool // the next one starts at the other end
}

// A lap is one pass of the cursor.
type lap struct {
	began    time.Time // by the store's clock; zero before the first page
	from     time.Time // the floor
	occupied bool      // it has seen or skipped a row
	woken    bool      // by the hint of a new row
	taken    bool
	paged    bool // a page has ended before its arcs did, perhaps within a key
	repeat   bool // a row may have become runnable behind the cursor
}

// newRound starts at a random position, or frequent changes of the ring would favor the first keys.
func newRound(kind string, t store.QueueTable, arcs []store.Arc) *round {
	return &round{
		kind: kind, table: t, arcs: arcs,
		cursor: random.N[int64](store.MaxPosition), lap: lap{occupied: true, repeat: true},
	}
}

// Find implements [Finder]. If both the ready and the scheduled rows need a read, it alternates between
// them. Otherwise a long backlog would keep due alarms from being promoted, or a burst of alarms would keep
// ready rows from running.
func (r *round) Find(ctx context.Context, d Demand, polled bool) (p Progress, err error) {
	r.apply(d.Hints, polled)
	if r.ready.Due() && d.Limit == 0 {
		r.noteFull()
	}
	mayRead := r.ready.Due() && d.Limit > 0

	// Make at most one read. After each read of ready rows, promoteNext gives the scheduled rows the next turn. A read
	// of ready rows is usually the cursor's next page. During a long lap it can instead be a survey, which offers the
	// first rows of every key.
	switch {
	case r.scheduled.Due() && (r.promoteNext || !mayRead):
		r.promoteNext = false
		err = r.promote(ctx, d)
	case mayRead && r.survey.due():
		r.contended = false // the stored rows wait for the cursor, not for room
		r.promoteNext = true
		err = r.readSurvey(ctx, d)
	case mayRead:
		r.promoteNext = true
		err = r.read(ctx, d)
	}

	// Tell the caller when to call again. While the host is full and ready rows wait, a timer for them would be
	// useless: the host calls again as soon as it has room.
	p = Progress{Next: r.scheduled.Next(), Contended: r.contended, Upcoming: r.scheduled.Upcoming}
	if d.Limit > 0 || !r.contended {
		p.Next = policy.Earliest(p.Next, r.ready.Next())
	}

	// An idle queue is left to the poll that all kinds share, unless its reads are so slow that they would delay that
	// poll.
	p.Idle = r.ready.Idle() && r.scheduled.Idle() && !r.ready.Due() && !r.scheduled.Slow()
	return p, err
}

// noteFull records that the host is at a limit, where new rows wait for their turns.
func (r *round) noteFull() {
	r.contended = true
	r.survey.pause()
}

func (r *round) apply(h Hints, polled bool) {
	if h.Enqueued {
		r.ready.Wake()
		r.promoteNext = false
		r.lap.woken = true
	}
	if !h.Restored.IsZero() { // the floor may have risen while the rows were leased
		r.ready.lower(h.Restored)
		r.lap.occupied = true
	}
	if h.Enqueued || h.Room || polled {
		r.readAgain()
	}
	if polled {
		r.scheduled.Hurry()
	}
	r.scheduled.Expect(h.Expected)
}

// readAgain makes the cursor pass every position once more. A new row may lie behind the cursor of a lap in
// progress, and would wait for the next poll. So another lap follows that one at once.
func (r *round) readAgain() {
	r.ready.Hurry()
	if r.cursor > 0 {
		r.lap.repeat = true
	}
}

// read offers the ready rows of one page, and advances the cursor.
//
// If the host becomes full, the cursor stays at the first row that was refused, so that key gets the next
// free slot. After a full page, it skips the remaining rows of the last key, which wait for the next lap.
func (r *round) read(ctx context.Context, d Demand) error {
	// Skip the keys that cannot take another message.
	skipped := fullPositions(d.Backlogged)
	rest := remainingArcs(r.arcs, r.cursor, skipped)
	if len(rest) == 0 { // nothing is left to read in this lap
		r.lap.occupied = true // the skipped keys may have old rows, so endLap must not raise the floor
		r.endLap()
		return nil
	}

	arcs := rest[:min(len(rest), store.MaxArcs)]

	// The first page of a lap fixes the floor for the whole lap, and records when the lap began.
	firstPage := r.lap.began.IsZero()
	if firstPage {
		r.lap.from = r.ready.From()
	}
	began := time.Now()
	rows, now, err := r.table.Ready(ctx, store.ReadyQuery{Kind: r.kind, Arcs: arcs, From: r.lap.from, Limit: d.Limit})
	if err != nil {
		return err
	}
	r.ready.Observe(r.lap.from, time.Since(began)) // if a read without a floor is slow, the next such read comes later
	if firstPage {
		r.lap.began = now
	}

	// The floor must not rise after a lap that has seen or skipped a row; see endLap.
	if len(rows)+len(skipped) > 0 {
		r.lap.occupied = true
	}

	// Offer the rows, and move the cursor.
	offered, demotions := r.offer(decode(rows), now, d)
	switch {
	case offered < len(rows): // the host is full
		r.noteFull()
		r.lap.paged = true
		r.cursor = rows[offered].Pos
	case len(rows) == d.Limit: // the page is full
		r.survey.notePage(rows) // if many pages end within one key's rows, a survey visits the other keys sooner
		r.lap.paged = true
		r.cursor = rows[len(rows)-1].Pos + 1
	case len(arcs) < len(rest): // the read has covered only the first arcs
		r.cursor = rest[len(arcs)].First
	default:
		r.endLap()
	}

	// Another writer may have left a position on a row that is no longer due. A demotion removes the position, which
	// makes the row scheduled again. Read the scheduled rows soon, to learn when such rows are due.
	if len(demotions) > 0 {
		r.scheduled.Hurry()
		_, err = r.table.Change(ctx, demotions)
	}
	return err
}

// offer offers ready rows until the host is full, and counts those before that. It also returns the changes
// that remove the positions which other writers have left on rows that are no longer due.
func (r *round) offer(rows []store.Row, now time.Time, d Demand) (offered int, stale []store.Change) {
	for i, row := range rows {
		r.ready.lower(row.Due)
		if row.Due.After(now) {
			stale = append(stale, move(row, store.NoPosition))
			continue
		}
		switch d.Offer(row) {
		case Taken:
			r.lap.taken = true
		case HostFull:
			return i, stale
		}
	}
	return len(rows), stale
}

// endLap plans the next lap.
//
// The floor rises only after a lap that has neither seen nor skipped a row. Any other lap may have left old
// rows behind, which a higher floor would hide. It rises to just before the start of the lap, not to its
// end, because rows may have been added behind the cursor meanwhile.
func (r *round) endLap() {
	if !r.lap.occupied {
		r.ready.Earliest = r.lap.began.Add(-Overlap)
	}
	r.ready.Rest(time.Now(), r.lap.taken)
	if r.lap.repeat || r.lap.paged && r.lap.taken {
		r.ready.Hurry()
	}
	if r.lap.woken && !r.lap.taken { // a sender that does not know the schema writes no position
		r.scheduled.Hurry()
	}
	r.contended = false
	r.cursor = 0
	r.lap = lap{}
	r.survey = survey{}
}

// promote reads a page of scheduled rows, and offers or promotes the due ones. A promotion gives a row its position,
// which makes it ready.
//
// Suppose that a million alarms are due at midnight, and a message a second later. Reading from the oldest
// row, the host would reach the message only after promoting all the alarms. So while pages are full, it
// alternates between the oldest and the newest due rows.
func (r *round) promote(ctx context.Context, d Demand) error {
	// Outside a burst, the read also looks ahead, to learn when the next row is due.
	q := store.ScheduledQuery{Kind: r.kind, From: r.scheduled.From(), Within: policy.Lookahead, Newest: r.newest, Limit: minPromotion}
	if r.burst {
		q.Within, q.Limit = 0, maxPromotion
	}
	began := time.Now()
	rows, now, err := r.table.Scheduled(ctx, q)
	if err != nil {
		return err
	}
	r.scheduled.Observe(q.From, time.Since(began)) // if a read without a floor is slow, the next such read comes later

	// Raise the floor to Overlap before now. That margin covers the rows whose transactions have yet to commit. A read
	// from the newest end has not seen the oldest rows, so it must not raise the floor. Below, offerOrPromote lowers
	// the floor again to each due row.
	if !q.Newest {
		r.scheduled.Earliest = now.Add(-Overlap)
	}

	due, upcoming := SplitAt(decode(rows), now)
	full := len(due) == q.Limit // further rows may be due
	inBurst := full || r.burst
	changes, anyOwn := r.offerOrPromote(due, now, inBurst, d)

	// Plan the next read. It comes sooner if this one has found work, and at the latest when the host's next row is
	// due.
	foundWork := anyOwn || full
	r.scheduled.Rest(began, foundWork)
	truncated := len(rows) == q.Limit // the host's next row may lie beyond the page
	r.scheduled.ExpectFirst(upcoming, now, d.Share, truncated)

	// Write the positions. The promoted rows are then ready, so the cursor must pass over all positions once more.
	var promoted []store.Row
	if len(changes) > 0 {
		promoted, err = r.table.Change(ctx, changes)
		r.readAgain()
		r.lap.occupied = true     // the floor must stay below these rows
		r.ready.pause = workPause // read the ready rows at short intervals for a while
	}
	outpaced := 2*len(promoted) < len(changes) // another host is promoting the same rows
	r.updateBurst(full, outpaced)
	return err
}

// updateBurst follows the read of a page of scheduled rows. A burst lasts while the pages are full of due rows. But if
// another host has outpaced this one in promoting them, this host leaves the burst to it.
func (r *round) updateBurst(full, outpaced bool) {
	if r.burst && !full { // the page has not looked ahead
		r.scheduled.Hurry()
	}
	r.burst = full && !outpaced
	r.newest = r.burst && !r.newest // a burst alternates between the two ends
	if r.burst {
		r.scheduled.Hurry()
	}
}

// offerOrPromote offers the due rows that may run at once, and returns the changes that promote the others. It
// reports whether any row belongs to this host.
//
// Offering a scheduled row directly saves a write. But while ready rows wait for room, a steady stream of
// such rows would starve them, so the row is promoted and waits for the cursor.
//
// The row of another host is promoted once it is ownerTime late, or during a burst.
// All hosts read the same scheduled rows, so those of a stalled host would otherwise fill every page.
func (r *round) offerOrPromote(due []store.Row, now time.Time, inBurst bool, d Demand) (changes []store.Change, anyOwn bool) {
	for _, row := range due {
		r.scheduled.lower(row.Due)
		r.ready.lower(row.Due)
		own := d.Share.Has(row.Key)
		anyOwn = anyOwn || own
		_, backlogged := d.Backlogged[row.Key]
		// An expired lease has had its turn, and must not wait behind the rows that have become due since.
		first := row.Status == store.StatusRunning || !r.contended && (row.IsAlarm() || !backlogged)
		switch {
		case own && first && d.Offer(row) == Taken:
		case own || inBurst || now.Sub(row.Due) >= ownerTime:
			changes = append(changes, move(row, store.Position(row.Key, row.IsAlarm())))
		}
	}
	return changes, anyOwn
}

// SplitAt divides a page at its first row that is not due.
func SplitAt(rows []store.Row, now time.Time) (due, upcoming []store.Row) {
	if i := slices.IndexFunc(rows, func(r store.Row) bool { return r.Due.After(now) }); i >= 0 {
		return rows[:i], rows[i:]
	}
	return rows, nil
}

// move returns the change of only the position of a decoded row. A host that holds the row keeps its lease.
func move(r store.Row, pos int64) store.Change {
	return store.Change{
		ID: r.ID, OldDue: r.Due, OldAttempts: r.Attempts, Attempts: r.Attempts,
		IfScheduled: pos != store.NoPosition,
		Due:         r.Due, Pos: pos, Status: r.Status, Crashes: r.Crashes,
		SetError: r.Status == store.StatusWaiting, // see store.Decode
	}
}

// fullPositions returns the sorted positions of the messages to the keys that are full.
func fullPositions(backlogged map[string]bool) (positions []int64) {
	for key, full := range backlogged {
		if full {
			positions = append(positions, store.Position(key, false))
		}
	}
	slices.Sort(positions)
	return positions
}
