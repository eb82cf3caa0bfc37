package scheduler

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/queue"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// This file runs the rows that a crash has left behind; see policy.SuspectsAtOnce. The owner postpones a
// suspect while that waits for its turn, and leases it only to run it. So a further crash counts against no
// row that was merely waiting.

const (
	// outageGrace is the time after a failure of the store in which an expired lease is no sign of a crash.
	// Its holder may have been unable to renew it too.
	outageGrace = 3 * time.Second

	// acquittalTime is how long after the parking of a culprit the other suspects of its crashes may turn up.
	acquittalTime = 30 * time.Second
)

// A Turnstile is a semaphore for the suspects of two or more crashes; see policy.Paced. All kinds of a node
// share one, because a crash ends the whole process, and counts against the running rows of every kind. The
// zero value is ready for use.
type Turnstile struct {
	mu        sync.Mutex
	running   int
	exclusive bool      // the next crash would park the one that runs
	acquitted time.Time // when a culprit was last parked
}

// enter counts another suspect, unless limit of them run already.
func (t *Turnstile) enter(limit int, exclusive bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.running >= limit || t.exclusive {
		return false
	}
	t.running++
	t.exclusive = exclusive
	return true
}

func (t *Turnstile) leave() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running--
	t.exclusive = false
}

// acquit records that the cause of the recent crashes has been parked.
func (t *Turnstile) acquit() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.acquitted = time.Now()
}

// acquitting reports whether a culprit was parked recently. That explains the crashes of the other
// suspects, whose counts then return to one.
func (t *Turnstile) acquitting() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Since(t.acquitted) < acquittalTime
}

// suspects holds the headers of the suspects that this host has postponed.
type suspects struct {
	waiting map[string]store.Row // by ID
	order   []store.Row          // the values of waiting, by policy.CompareSuspects; nil if outdated
	since   time.Time            // when waiting was last empty, or the last crash became known
	lineup  lineup
}

func (s *suspects) add(row store.Row) {
	s.waiting[row.ID] = row
	s.order = nil
}

// forget discards the waiting suspects while the host takes no rows. The queue offers them again later.
//
// The longer suspects wait without a crash, the more of them may run at once. An hour's pause has no
// crashes only because nothing runs. If it counted, all suspects would start together afterward, and the
// next crash would not narrow them down.
func (s *suspects) forget() {
	clear(s.waiting)
	s.lineup = lineup{}
	s.order = nil
}

// considerSuspectLocked postpones or parks a suspect, which is a due row that has been in a crash. A row can also look
// like a suspect because the reply to its lease was lost. Such a row is put back in the queue instead.
//
// An expired lease is the only evidence of a crash, but leases also expire during an outage of the store.
// Their holders are alive then, and renew them when the store recovers. So for outageGrace after one of its
// own statements has failed, the host ignores expired leases.
func (s *Scheduler) considerSuspectLocked(b *batch, header store.Row) queue.Verdict {
	now, expired := time.Now(), header.Status == store.StatusRunning // a running row is due only if its lease has expired
	if graceEnds := time.Unix(0, s.storeFailed.Load()).Add(outageGrace); expired && now.Before(graceEnds) {
		return queue.Ignored
	}

	// If the statement that leased this row has failed, the store may still have applied it. The host then never
	// started the row, so the expiry is no crash, and undo restores the row's previous state.
	if undo := s.unconfirmed.take(header, now); undo != nil {
		s.returnLocked(undo)
		return queue.Ignored
	}

	c := s.postponeChange(header)
	switch {
	case expired && header.Crashes+1 >= store.MaxCrashes:
		// With this crash, the row has been in so many that it counts as the culprit, whose handler causes them.
		c.Status, c.Crashes = store.StatusParked, store.MaxCrashes
		c.SetError, c.Error = true, policy.CrashedText
	case expired:
		// The row may only have run at the same time as the culprit. So count the crash, but not the attempt.
		c.Crashes++
		c.Attempts--
	case s.config.Turnstile.acquitting():
		// The culprit has been parked, which explains this row's crashes. With a count of 1, the row no longer has to
		// take turns with other suspects.
		c.Crashes = 1
	}

	// The longer the suspects wait without a crash, the more of them may run at once. Restart that time after a new
	// crash, and with the first suspect.
	if expired || len(s.suspects.waiting) == 0 {
		s.suspects.since = time.Now()
	}
	b.changes = append(b.changes, c)
	return queue.Taken
}

// postponeChange returns the change that keeps a waiting suspect from being due.
func (s *Scheduler) postponeChange(r store.Row) store.Change {
	return store.Change{
		ID: r.ID, OldDue: r.Due, OldAttempts: r.Attempts,
		Delay: s.term(), Attempts: r.Attempts,
		Pos: store.NoPosition, Status: store.StatusCrashed, Crashes: r.Crashes,
	}
}

// noteCulprits reports the rows that a batch has parked to the log, and to all hosts.
func (s *Scheduler) noteCulprits(rows []store.Row) {
	for _, row := range rows {
		if row.Status == store.StatusParked {
			s.config.Reporter.LogParked(&row.Message, policy.CrashedText)
			s.courier.broadcast(s.router.Placement(), func(n *protocol.Notice) { n.Culprit = true })
		}
	}
}

// takeSuspects leases the suspects that may run now. It forgets a suspect whose lease fails: either another writer has
// changed the row, or the queue offers it again.
func (s *Scheduler) takeSuspects() {
	var b batch
	defer s.commit(&b) // sends the leases after the lock is released
	s.mu.Lock()
	defer s.mu.Unlock()
	all := &s.suspects
	if all.order == nil && len(all.waiting) > 0 {
		all.order = slices.SortedFunc(maps.Values(all.waiting), policy.CompareSuspects)
	}

	// A suspect of one crash resumes like any row. A suspect of several crashes is paced: only a few such rows run at
	// once. The paced suspects must wait during a lineup, which is a binary search for the row that causes the crashes.
	// Once a paced suspect has found no room, the later ones must wait too, so that they start in order.
	pacedMustWait := s.takeLineupLocked(&b) || s.formLineupLocked(&b)
	for _, row := range all.order {
		if _, waits := all.waiting[row.ID]; !waits || !s.share.Has(row.Key) { // it has started, or its key has moved
			delete(all.waiting, row.ID)
			continue
		}
		switch {
		case !policy.Paced(row.Crashes):
			if s.resumeLocked(&b, row) == queue.HostFull {
				return
			}
		case !pacedMustWait:
			limit := policy.SuspectsAtOnce(row.Crashes, time.Since(all.since))
			pacedMustWait = s.startSuspectLocked(&b, row, limit) == queue.HostFull
		}
	}
	if len(all.waiting) == 0 { // spares later calls the rows in all.order, which no longer wait
		all.order = nil
	}
}

// startSuspectLocked is like resumeLocked for a paced suspect, unless limit of them run already.
func (s *Scheduler) startSuspectLocked(b *batch, row store.Row, limit int) queue.Verdict {
	if !s.config.Turnstile.enter(limit, row.Crashes == store.MaxCrashes-1) {
		return queue.HostFull
	}
	verdict := s.resumeLocked(b, row)
	if verdict != queue.Taken {
		s.config.Turnstile.leave()
	}
	return verdict
}

// resumeLocked adds the lease of a suspect to a batch, if there is room.
func (s *Scheduler) resumeLocked(b *batch, row store.Row) queue.Verdict {
	if len(b.changes) >= maxPage {
		s.config.Schedule.Wake() // for the next batch
		return queue.HostFull
	}
	verdict := s.reserveLocked(b, row)
	if verdict == queue.Taken {
		delete(s.suspects.waiting, row.ID)
	}
	return verdict
}
