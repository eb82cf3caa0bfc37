package queue

import (
	"context"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A Demand tells [Queue.Next] which rows the host can run.
type Demand struct {
	Share *Share
	Hints

	// Limit is the number of rows that are worth reading. It is 0 while the host has no room.
	Limit int

	// Backlogged holds the keys that have got [KeyFull], each with whether it is still full.
	Backlogged map[string]bool

	// Returned holds the headers of the rows that the host has given back for lack of room since the last
	// call. They are offered before all others; see offerReturned.
	Returned []store.Row

	// Offer receives the decoded header of each row that is due, in the order of their turns.
	Offer func(store.Row) Verdict
}

// Hints are the events since the last call of [Queue.Next] that make it read before the next poll.
type Hints struct {
	Enqueued bool      // a row has been added, perhaps by a transaction that is still open
	Room     bool      // a backlogged key is no longer full
	Expected time.Time // when a row becomes due, by the host's clock, or the zero time
	Restored time.Time // the earliest Due of the rows that the host has given back, or the zero time
}

// A Verdict is the answer to an offer.
type Verdict int

const (
	Taken    Verdict = iota // the host is about to change the row
	Ignored                 // the host has no use for the row now
	KeyFull                 // the key must first finish some of its rows
	HostFull                // the row keeps its turn until the host has room
)

// Progress is the result of [Queue.Next].
type Progress struct {
	// Next is the latest time for the next call. The host also makes one when it has a hint, or new room.
	Next time.Time

	// Contended reports that stored rows may be waiting for room, so that new work must not pass them.
	Contended bool

	// Claimed holds the rows that a store without leases has chosen. They are leased instead of offered.
	Claimed []store.Row

	Idle     bool      // only a poll is planned, apart from Upcoming
	Upcoming time.Time // when a known row becomes due, or the zero time
}

// A Finder is one way to find the due rows of a host.
type Finder interface {
	// Find makes at most one read, and offers rows. The argument polled makes a read due at once.
	Find(ctx context.Context, d Demand, polled bool) (Progress, error)
}

// search holds the state of [Queue.Next].
type search struct {
	poller *Poller
	wake   func()

	finder   Finder
	share    *Share // for which finder was made
	byArcs   bool
	returned []store.Row // from Demand.Returned, in the order in which to offer them
	watch    *watch      // set while the poller stands in for finder
	upcoming time.Time   // of the last Progress
	retryAt  time.Time   // after an error
	delayed  *Pager      // the rows that restoreAlarms has yet to read, if any
}

// Start begins the queue's work in the background, until life ends. It calls wake if [Queue.Next] is needed
// sooner than that has announced, and passes the errors of statements to report.
func (q *Queue) Start(life context.Context, p *Poller, wake func(), report func(error)) {
	q.search.poller = p
	q.search.wake = wake
	go q.MaintainErrors(life, report)
}

// Next offers the next due rows of the host, if it is time to look for them. The context is the lifetime of the
// host.
func (q *Queue) Next(life context.Context, d Demand) (Progress, error) {
	s, began := &q.search, time.Now()
	if began.Before(s.retryAt) {
		return Progress{Next: s.retryAt}, nil
	}

	// Before the first read, find out whether the store's table has the columns that reads by position need.
	if q.checked.Load() == nil {
		_ = q.checkSchema(life) // if the store fails, the read below reports that
	}

	// If the store's clock has been set back, alarms may be due far too late. restoreAlarms then corrects one page of
	// them.
	correctingAlarms, err := q.restoreAlarms(life, d.Share)
	if err != nil {
		q.Restart(policy.PollInterval)
		return Progress{Next: s.retryAt}, err
	}
	if correctingAlarms {
		q.Suspend() // discards the finder, whose times come from the clock before it was set back
	}

	// Rows that the host has returned come before any that the finder reads.
	if len(d.Returned) > 0 {
		s.returned = slices.Concat(d.Returned, s.returned)
	}
	q.chooseFinder(d)
	if s.offerReturned(d) {
		d.Limit = 0 // the returned rows need the host's room, so the finder must act as if the host were full
	}

	// While the queue is idle, the shared poller watches it. The finder runs again only after a hint, or once a row is
	// due.
	mustRead := false // the poller has found a due row, or has not reported in time
	if s.watch != nil {
		next := s.poller.nextRead(s.watch)
		mustRead = !next.After(began)
		next = policy.Earliest(next, s.upcoming)
		hinted := d.Hints != (Hints{})
		if !hinted && next.After(began) {
			return Progress{Next: next}, nil
		}
		q.unwatch()
	}

	ctx, cancel := context.WithTimeout(life, q.config.Timeout)
	defer cancel()
	p, err := s.finder.Find(ctx, d, mustRead)
	if err != nil {
		q.Restart(policy.PollInterval)
		return Progress{Next: s.retryAt}, err
	}
	s.upcoming = p.Upcoming

	if p.Idle && p.Next.After(time.Now()) {
		q.handToPoller(life, p.Next)
	}
	return p, nil
}

// handToPoller makes the shared poller watch an idle queue, whose own next read was planned for the time next. The watch
// allows the poller some time beyond that. If no poll reports by then, the kind reads the queue itself.
func (q *Queue) handToPoller(life context.Context, next time.Time) {
	s := &q.search
	s.watch = &watch{life: life, config: &q.config, wake: s.wake, next: next.Add(pollPatience - policy.PollInterval)}
	s.poller.watch(s.watch)
}

// offerReturned offers the returned rows, and reports whether they need the host's room.
//
// The cursor is already past these rows. If they waited for the next lap, the host could again lease them
// in advance behind the same long jobs, and again return them, so they might never run.
func (s *search) offerReturned(d Demand) bool {
	taken := 0
	for len(s.returned) > 0 && taken < d.Limit {
		switch d.Offer(s.returned[0]) {
		case HostFull:
			return true
		case Taken:
			taken++
		}
		s.returned = s.returned[1:]
	}
	return taken+len(s.returned) > 0
}

// Suspend ends the polls until the next call of [Queue.Next], which starts from scratch. The same
// goroutine must call both.
func (q *Queue) Suspend() {
	q.unwatch()
	q.search.finder = nil
}

// Restart is like [Queue.Suspend], and also delays the next read. It is for a host that could not take the
// rows that it was offered.
func (q *Queue) Restart(after time.Duration) {
	q.Suspend()
	if at := time.Now().Add(after); at.After(q.search.retryAt) {
		q.search.retryAt = at
	}
}

func (q *Queue) unwatch() {
	if s := &q.search; s.watch != nil {
		s.poller.unwatch(s.watch)
		s.watch = nil
	}
}

// chooseFinder replaces a finder whose knowledge is outdated.
func (q *Queue) chooseFinder(d Demand) {
	s := &q.search
	byArcs := q.native.Load()
	if byArcs && !d.Share.positional() {
		q.warn("the cluster's ring has the layout of the JavaScript library, so each host reads the rows of all others")
		byArcs = false
	}
	if s.finder != nil && s.share == d.Share && s.byArcs == byArcs {
		return
	}
	q.unwatch()
	s.share = d.Share
	s.byArcs = byArcs
	s.returned = nil // a new finder reads these rows itself
	if byArcs {
		s.finder = newRound(q.config.Kind, q.table, d.Share.arcs())
	} else {
		s.finder = q.adapter.NewFinder()
	}
}
