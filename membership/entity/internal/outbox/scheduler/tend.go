package scheduler

import (
	"maps"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/queue"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

const (
	// tendInterval is the time between two inspections of the records.
	tendInterval = 250 * time.Millisecond

	// unleasedTime is how long a message may run without a lease. Its row is due after 2 seconds.
	unleasedTime = 1500 * time.Millisecond

	// maxWait is how long a message waits in a record, unless it is the next of its key.
	maxWait = unleasedTime + tendInterval
)

func (s *Scheduler) addChore() {
	select {
	case s.chores <- struct{}{}:
	default:
	}
}

// tend renews and returns leases until the host closes. It has its own goroutine, so that a slow read
// cannot let them lapse. An idle host runs no timer for it.
func (s *Scheduler) tend() {
	var tick <-chan time.Time
	chores := s.chores
	for {
		select {
		case <-chores:
		case <-tick:
			tick = nil
			s.renew(s.inspect())
		case <-s.config.Life.Done():
			return
		}
		chores = s.chores
		failed := s.flushReturns() != nil
		if failed { // the next attempt waits for the tick
			chores = nil
		}
		s.mu.Lock()
		if tick == nil && (failed || len(s.lanes)+len(s.returns) > 0) {
			tick = time.After(tendInterval)
		}
		s.mu.Unlock()
	}
}

// A renewal is a record with the lease that it had before a statement.
type renewal struct {
	record *record
	lease  lease
}

// inspect corrects the estimates that have turned out wrong, and lists the records that need a new lease.
func (s *Scheduler) inspect() (renewals []renewal) {
	now, term := time.Now(), s.term()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.misses.prune(now)
	s.unconfirmed.prune(now)
	s.conflicts.prune(s.byID, now)
	heads := s.headsLocked()
	room := s.room()
	for l, head := range heads {
		if head.stage <= sent && !l.stalled && now.Sub(head.since) >= tendInterval {
			s.stallLocked(l)
		}
		if head.stage == running && !l.overdue && room.Overdue(s.load, now.Sub(head.since)) {
			s.updateLocked(l, func() { l.overdue = true })
		}
	}
	if s.config.Queue.HasLeases() { // a claim cannot be returned
		s.trimLocked(heads, now)
		s.releaseSurplusLocked(heads, now)
	}
	maps.DeleteFunc(s.lanes, func(key string, l *lane) bool {
		unused := l.rows() == 0 && !l.used
		l.used = false
		if unused {
			delete(s.behind, key)
		}
		return unused
	})

	for _, r := range s.records {
		due := r.lease.expires.Sub(now) <= term/2
		if r.lease.expires.IsZero() {
			due = (r.started() || heads[r.lane] == r) && now.Sub(r.added) >= unleasedTime
		}
		if due {
			renewals = append(renewals, renewal{r, r.lease})
		}
	}
	return renewals
}

// headsLocked returns the record of each lane whose handler runs, or is the next to run.
func (s *Scheduler) headsLocked() map[*lane]*record {
	heads := make(map[*lane]*record)
	for _, r := range s.records {
		head := heads[r.lane]
		ahead := head == nil || r.stage > head.stage || r.stage == head.stage && r.serial < head.serial
		if ahead && r.stage != committing {
			heads[r.lane] = r
		}
	}
	return heads
}

// leasedWait returns the wait after which a leased row no longer counts as about to run.
func (s *Scheduler) leasedWait() time.Duration { return max(maxWait, 4*s.room().Horizon()) }

// trimLocked releases the messages that have waited too long behind others of their key. They would keep
// the key's slot from other keys, and count as suspects after a crash.
func (s *Scheduler) trimLocked(heads map[*lane]*record, now time.Time) {
	leasedWait := s.leasedWait()
	s.releaseWaitingLocked(func(r *record) bool {
		waited, head := now.Sub(r.added), heads[r.lane]
		if r == head || r.IsAlarm() || waited < maxWait || r.leased() && waited < leasedWait {
			return false
		}
		if r.leased() { // the lane must not take the rows again at once
			r.lane.run = max(r.lane.run, now.Sub(head.since))
		}
		return true
	})
}

// renew extends leases. After an error, the next inspection tries again.
func (s *Scheduler) renew(renewals []renewal) {
	for batch := range slices.Chunk(renewals, queue.MaxChanges) {
		var changes []store.Change
		seen := make(map[string]bool) // two runs of an alarm can overlap
		batch = slices.DeleteFunc(batch, func(n renewal) bool {
			repeated := seen[n.record.ID]
			seen[n.record.ID] = true
			return repeated
		})
		for _, n := range batch {
			row := store.Row{Message: n.record.Message, Crashes: n.record.origin.Crashes}
			row.Due, row.Attempts = n.lease.due, n.lease.attempts
			changes = append(changes, s.leaseChange(row, max(row.Attempts, 1)))
		}
		expires := time.Now().Add(s.term())
		rows, err := s.change(changes)
		if err != nil {
			return
		}
		s.renewed(batch, rows, expires)
	}
}

// renewed records the result of a batch. A row that is missing from it is locked, or has been consumed,
// dropped or taken by another host. Its record ends unless the handler has started.
func (s *Scheduler) renewed(batch []renewal, rows []store.Row, expires time.Time) {
	leases := make(map[string]lease, len(rows))
	for _, row := range rows {
		leases[row.ID] = lease{due: row.Due, attempts: row.Attempts, expires: expires}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	lost := make(map[*record]bool)
	for _, n := range batch {
		r := n.record
		switch next, ok := leases[r.ID]; {
		case ok:
			r.lease = next
			if r.lane == nil && s.returns[r.ID] == nil { // it was released while it had no lease to return
				s.returnLocked(&ending{record: r})
			}
		case r.lease == n.lease: // otherwise the search has leased the row again
			r.lease.expires = time.Now().Add(s.term() * 3 / 4) // another try comes before the lease ends
			lost[r] = true
		}
	}
	if len(lost) > 0 {
		s.releaseWaitingLocked(func(r *record) bool { return lost[r] })
	}
}
