package scheduler

import (
	"maps"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/queue"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A task is a row that this host holds. Its lease postpones the row's Due by one term, so that no other host takes the
// row meanwhile. A notice passes a new message directly from its sender, and so without a lease.

const (
	// tendInterval is the time between two inspections of the tasks.
	tendInterval = 250 * time.Millisecond

	// unleasedTime is how long a message may run without a lease. Its row is due after 2 seconds.
	unleasedTime = 1500 * time.Millisecond

	// maxWait is how long a message waits in a task, unless it is the next of its key.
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

// A renewal is a task with the lease that it had before a statement.
type renewal struct {
	task  *task
	lease lease
}

// inspect corrects the estimates that have turned out wrong, and lists the tasks that need a new lease. A lane holds
// the tasks of one key, and its head is the task that runs or is the next to run.
func (s *Scheduler) inspect() (renewals []renewal) {
	now, term := time.Now(), s.term()
	s.mu.Lock()
	defer s.mu.Unlock()

	// Forget the outdated records of rows that could not be leased, of leases whose replies were lost, and of conflicts.
	s.misses.prune(now)
	s.unconfirmed.prune(now)
	s.conflicts.prune(s.byID, now)

	heads := s.headsLocked()
	s.markSlowLanesLocked(heads, now)

	// Give back the rows that have waited too long, behind their own key or for a slot. A store without leases cannot
	// take a row back.
	if s.config.Queue.HasLeases() {
		s.trimLocked(heads, now)
		s.releaseSurplusLocked(heads, now)
	}

	s.forgetUnusedLanesLocked()

	// A lease is renewed after half of its term.
	for _, t := range s.tasks {
		needsLease := t.lease.expires.Sub(now) <= term/2

		// A message from a notice has no lease yet. If the message has started or is the next of its key, lease it shortly
		// before its row is due. trimLocked releases the key's other messages instead, if they wait too long.
		if t.lease.expires.IsZero() {
			startedOrNext := t.started() || heads[t.lane] == t
			needsLease = startedOrNext && now.Sub(t.added) >= unleasedTime
		}
		if needsLease {
			renewals = append(renewals, renewal{t, t.lease})
		}
	}
	return renewals
}

// markSlowLanesLocked marks the lanes that are stalled or overdue, given the head of each lane.
//
// A slot is the right to run one handler under MaxDeliveries. A key whose head is slow to reach its handler is
// stalled, which frees its slot for another key. A key whose handler runs for too long is overdue. It keeps its
// slot, but the host leases no rows in advance for that slot.
func (s *Scheduler) markSlowLanesLocked(heads map[*lane]*task, now time.Time) {
	room := s.room()
	for l, head := range heads {
		if head.stage <= sent && !l.stalled && now.Sub(head.since) >= tendInterval { // in its lane, or in the mailbox
			s.stallLocked(l)
		}
		if head.stage == running && !l.overdue && room.Overdue(s.load, now.Sub(head.since)) {
			s.updateLocked(l, func() { l.overdue = true })
		}
	}
}

// forgetUnusedLanesLocked deletes the lanes that have had no row since the last inspection.
func (s *Scheduler) forgetUnusedLanesLocked() {
	maps.DeleteFunc(s.lanes, func(key string, l *lane) bool {
		unused := l.rows() == 0 && !l.used
		l.used = false
		if unused { // s.behind refers to lanes too
			delete(s.behind, key)
		}
		return unused
	})
}

// headsLocked returns the task of each lane whose handler runs, or is the next to run.
func (s *Scheduler) headsLocked() map[*lane]*task {
	heads := make(map[*lane]*task)
	for _, t := range s.tasks {
		head := heads[t.lane]
		ahead := head == nil || t.stage > head.stage || t.stage == head.stage && t.serial < head.serial
		if ahead && t.stage != committing {
			heads[t.lane] = t
		}
	}
	return heads
}

// leasedWait returns the wait after which a leased row no longer counts as about to run.
func (s *Scheduler) leasedWait() time.Duration { return max(maxWait, 4*s.room().Horizon()) }

// trimLocked releases the messages that have waited too long behind others of their key.
//
// Suppose that a key's handlers have been quick, so the host has taken 100 of its messages, and that they
// now take a minute each. The key would keep its slot from other keys for 100 minutes, and a crash would
// make every leased row a suspect. So only the first message and the alarm stay. The lane's estimated run
// time is raised too, or the host would lease the same rows again at once.
func (s *Scheduler) trimLocked(heads map[*lane]*task, now time.Time) {
	leasedWait := s.leasedWait()
	s.releaseWaitingLocked(func(t *task) bool {
		waited, head := now.Sub(t.added), heads[t.lane]
		if t == head || t.IsAlarm() || waited < maxWait || t.leased() && waited < leasedWait {
			return false
		}
		if t.leased() {
			t.lane.run = max(t.lane.run, now.Sub(head.since))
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
			repeated := seen[n.task.ID]
			seen[n.task.ID] = true
			return repeated
		})
		for _, n := range batch {
			row := store.Row{Message: n.task.Message, Crashes: n.task.origin.Crashes}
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

// renewed records the result of a statement that has renewed a batch of leases, given the rows that the statement has
// changed. A row that is missing from that result is locked, or has been consumed, dropped or taken by another host. The
// task of a missing row ends, unless its handler has started.
//
// A message from a notice gets its first lease here. If its task was released during the statement, there
// was no lease to return at that time, so the row is returned now. A row is also missing if considerLocked
// has leased it again meanwhile. The task then has that newer lease, and continues.
func (s *Scheduler) renewed(batch []renewal, rows []store.Row, expires time.Time) {
	leases := make(map[string]lease, len(rows))
	for _, row := range rows {
		leases[row.ID] = lease{due: row.Due, attempts: row.Attempts, expires: expires}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	notRenewed := make(map[*task]bool)
	for _, n := range batch {
		t := n.task
		switch next, ok := leases[t.ID]; {
		case ok:
			t.lease = next
			if t.lane == nil && s.returns[t.ID] == nil { // it was released while it had no lease to return
				s.returnLocked(&ending{task: t})
			}
		case t.lease == n.lease: // otherwise considerLocked has leased the row again
			// The row is missing. The task is released below, unless it has started. A started task needs another
			// renewal, because its row may only be locked. inspect renews a lease with half of the term left, so this
			// expiry makes it try again after a quarter of the term.
			t.lease.expires = time.Now().Add(s.term() * 3 / 4)
			notRenewed[t] = true
		}
	}
	if len(notRenewed) > 0 {
		s.releaseWaitingLocked(func(t *task) bool { return notRenewed[t] })
	}
}
