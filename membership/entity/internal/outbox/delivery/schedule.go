package delivery

import (
	"container/heap"
	"errors"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A Schedule holds the alarms of the keys that a host holds. In memory mode it is their only record.
// In store mode it makes the alarms of active entities punctual.
type Schedule struct {
	wakeups chan struct{} // holds one; signaled when the earliest alarm changes

	mu    sync.Mutex
	byKey map[string]*Alarm
	heap  alarmHeap
	fired map[*Alarm]bool // taken at least once, or late since the key's last run

	// released is the earliest alarm that was removed shortly before its time, or 0.
	released store.AlarmTime
}

// An Alarm is the entry of one key in a [Schedule].
type Alarm struct {
	Key     string
	At      store.AlarmTime
	Due     store.AlarmTime // at, or later after a failure or a run
	index   int             // in the heap, or -1 while it is being delivered, parked or dropped
	backoff policy.Backoff

	// postponed marks an alarm whose handler has asked for Due.
	postponed bool

	// parked marks an alarm that waits for an operator. It stays in byKey and fired, but not in the heap.
	parked bool

	// dropped marks an alarm that an operator has dropped. It stays in byKey, but not in the heap, so
	// that setting the same time does not schedule it again.
	dropped bool
}

// inFlight reports whether an alarm that is not dropped is being delivered.
func (a *Alarm) inFlight() bool { return a.index < 0 && !a.parked }

// row describes an alarm as a store would while it does not run.
func (a *Alarm) row() store.Row {
	m := store.Message{Key: a.Key, Created: a.At.Time(), Due: a.Due.Time(), Attempts: a.backoff.Failures}
	return store.Row{Message: m, Status: StatusOf(a.parked, a.postponed, m.Attempts)}
}

// NewSchedule returns an empty schedule.
func NewSchedule() *Schedule {
	return &Schedule{wakeups: make(chan struct{}, 1), byKey: make(map[string]*Alarm), fired: make(map[*Alarm]bool)}
}

// Set schedules the alarm of key, or removes it if at is 0. An alarm that already has that time
// keeps its backoff.
func (s *Schedule) Set(key string, at store.AlarmTime) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.byKey[key]
	if old != nil && at == 0 {
		s.noteReleasedLocked(old)
	}
	if old == nil || old.At != at {
		s.replaceLocked(key, at)
	}
}

func (s *Schedule) noteReleasedLocked(a *Alarm) {
	soon := time.Until(a.Due.Time()) < policy.Lookahead
	if soon && (s.released == 0 || a.Due < s.released) {
		s.released = a.Due
		s.Wake()
	}
}

// TakeReleased returns the time of the earliest alarm that was removed shortly before it was due, since the
// last call, or the zero time.
//
// Suppose that an entity in store mode sets an alarm for 100 ms from now, and is then deactivated. The
// alarm leaves the schedule, and its row is newer than the last read of the queue, so it would wait for the
// next poll. The scheduler uses the result to read the queue on time.
func (s *Schedule) TakeReleased() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := s.released
	s.released = 0
	return at.Time()
}

// Reset is like [Schedule.Set] after the key's alarm has run, so the new one has no backoff.
//
// After entity.Tx.Continue the alarm keeps its time, which is in the past. By that time it would precede
// the later alarms of all other keys after every batch, and starve them. So it is queued as if it had
// become due now.
func (s *Schedule) Reset(key string, at store.AlarmTime) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.byKey[key]; old != nil && old.dropped && old.At == at {
		return // an operator has dropped it during the run
	}
	now := store.AlarmTimeOf(time.Now())
	if at == 0 || at >= now {
		s.replaceLocked(key, at)
		return
	}
	s.replaceLocked(key, 0)
	a := &Alarm{Key: key, At: at, Due: now}
	s.fired[a] = true
	s.pushLocked(a)
}

// Has reports whether key has an alarm that is not dropped.
func (s *Schedule) Has(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.byKey[key]
	return a != nil && !a.dropped
}

// Backoff returns the retry state of a key's alarm, for the key's next host.
//
// The key can move while its alarm is being delivered. Suppose that the alarm has failed three times, and its fourth
// attempt is in flight. The key has stopped, so that attempt ends without replacing the alarm, and its Due is
// still in the past. The next host would run it at once, and so would each further host of a rollout. It therefore
// gets the delay that would have followed the attempt. The attempt is not counted, because the handler may not have run.
func (s *Schedule) Backoff(key string) protocol.AlarmBackoff {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch a := s.byKey[key]; {
	case a == nil:
		return protocol.AlarmBackoff{}
	case a.dropped:
		return protocol.AlarmBackoff{Dropped: true}
	case a.parked:
		return protocol.AlarmBackoff{Failures: a.backoff.Failures, Wait: protocol.ParkedWait}
	case a.inFlight() && a.backoff.Failures > 0:
		next := a.backoff
		return protocol.AlarmBackoff{Failures: next.Failures, Wait: next.Next(nil, policy.FirstAlarmDelay)}
	case a.inFlight() || !s.fired[a]:
		return protocol.AlarmBackoff{}
	default:
		return protocol.AlarmBackoff{Failures: a.backoff.Failures, Wait: max(time.Until(a.Due.Time()), 0)}
	}
}

// Restore replaces the alarm of key with one that has the result of [Schedule.Backoff].
func (s *Schedule) Restore(key string, at store.AlarmTime, b protocol.AlarmBackoff) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replaceLocked(key, 0)
	if at == 0 {
		return
	}
	a := &Alarm{Key: key, At: at, Due: at, index: -1, backoff: policy.BackoffAfter(b.Failures, policy.FirstAlarmDelay), dropped: b.Dropped}
	s.byKey[key] = a
	if a.dropped {
		return
	}
	if b.Failures > 0 || b.Wait > 0 {
		a.Due = max(at, store.AlarmTimeOf(time.Now().Add(b.Wait)))
		s.fired[a] = true
	}
	a.parked = b.Wait == protocol.ParkedWait
	if !a.parked {
		// A handoff carries no status, and its format is fixed. Only a RetryAfter waits longer than any backoff. A
		// shorter one keeps its time too, but is listed as failed or waiting until then.
		a.postponed = b.Wait > policy.MaxMemoryBackoff
		s.pushLocked(a)
	}
}

// Take returns the earliest alarm if it is due, and otherwise the time at which one is, if any. The
// caller must pass the alarm to Postpone, Park or Forget.
func (s *Schedule) Take(now time.Time) (_ *Alarm, next time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.heap) == 0 {
		return nil, time.Time{}
	}
	if due := s.heap[0].Due.Time(); due.After(now) {
		return nil, due
	}
	a := heap.Pop(&s.heap).(*Alarm)
	s.fired[a] = true
	return a, time.Time{}
}

// BackoffOf returns a copy of the backoff of an alarm.
func (s *Schedule) BackoffOf(a *Alarm) policy.Backoff {
	s.mu.Lock()
	defer s.mu.Unlock()
	return a.backoff
}

// Postpone ends the delivery of an alarm. Unless the entity has replaced it, it is due again after the
// backoff for err.
func (s *Schedule) Postpone(a *Alarm, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byKey[a.Key] != a || a.dropped {
		return
	}
	delay := policy.RefundDelay
	if !errors.Is(err, protocol.ErrPaused) { // a pause leaves the backoff as it is
		delay = a.backoff.Next(err, policy.FirstAlarmDelay)
		a.postponed = policy.Classify(err) == policy.Postponed
	}
	a.Due = store.AlarmTimeOf(time.Now().Add(delay))
	s.pushLocked(a)
}

// Park ends the delivery of an alarm that now has the given failures, and keeps it until an operator's retry. It
// reports false if the entity has replaced the alarm, or an operator has dropped it.
func (s *Schedule) Park(a *Alarm, failures int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	a.parked = s.byKey[a.Key] == a && !a.dropped
	a.backoff.Failures = failures
	return a.parked
}

// Forget ends the delivery of an alarm that the store repeats if necessary.
func (s *Schedule) Forget(a *Alarm) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byKey[a.Key] == a {
		s.removeLocked(a)
	}
}

// Late returns the overdue alarms as rows without a kind or an ID.
func (s *Schedule) Late(now time.Time) (rows []store.Row) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for a := range s.lateLocked(now) {
		rows = append(rows, a.row())
	}
	return rows
}

// Retry makes a late alarm due now, and reports whether it exists.
func (s *Schedule) Retry(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.findLateLocked(id)
	if a == nil {
		return false
	}
	s.retryLocked(a)
	return true
}

// RetryFailed makes the late alarms for which policy.InRetryAll holds due now, and counts them.
func (s *Schedule) RetryFailed() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range slices.Collect(s.lateLocked(time.Now())) { // a retry changes the heap
		if !a.inFlight() && policy.InRetryAll(a.row(), time.Now()) {
			s.retryLocked(a)
			n++
		}
	}
	return n
}

func (s *Schedule) retryLocked(a *Alarm) {
	a.backoff.Restart()
	if a.parked {
		a.backoff.Failures = 0
	}
	if !a.inFlight() {
		s.removeLocked(a)
		a.parked = false
		a.Due = a.At
		s.pushLocked(a)
	}
}

// Drop unschedules a late alarm until its time changes, and reports whether it existed.
func (s *Schedule) Drop(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.findLateLocked(id)
	if a == nil {
		return false
	}
	s.removeLocked(a)
	a.dropped = true
	s.byKey[a.Key] = a
	return true
}

func (s *Schedule) findLateLocked(id string) *Alarm {
	for a := range s.lateLocked(time.Now()) {
		if store.FailureKey("", a.Key, "") == id {
			return a
		}
	}
	return nil
}

// lateLocked yields the overdue alarms, in time proportional to their number.
func (s *Schedule) lateLocked(now time.Time) iter.Seq[*Alarm] {
	return func(yield func(*Alarm) bool) {
		for a := range s.fired {
			if !yield(a) {
				return
			}
		}
		// The alarms that are due form a subtree at the top of the heap.
		for pending := []int{0}; len(pending) > 0; pending = pending[1:] {
			i := pending[0]
			if i >= len(s.heap) || s.heap[i].Due.Time().After(now) {
				continue
			}
			if a := s.heap[i]; !s.fired[a] && !yield(a) {
				return
			}
			pending = append(pending, 2*i+1, 2*i+2)
		}
	}
}

func (s *Schedule) replaceLocked(key string, at store.AlarmTime) {
	if old := s.byKey[key]; old != nil {
		s.removeLocked(old)
	}
	if at != 0 {
		s.pushLocked(&Alarm{Key: key, At: at, Due: at})
	}
}

func (s *Schedule) pushLocked(a *Alarm) {
	s.byKey[a.Key] = a
	heap.Push(&s.heap, a)
	if a.index == 0 {
		s.Wake()
	}
}

func (s *Schedule) removeLocked(a *Alarm) {
	if a.index >= 0 {
		heap.Remove(&s.heap, a.index)
	}
	delete(s.byKey, a.Key)
	delete(s.fired, a)
}

// Wakeups receives a value after a call of [Schedule.Wake], and when the earliest alarm changes.
func (s *Schedule) Wakeups() <-chan struct{} { return s.wakeups }

// Wake makes the outbox's goroutine look for work.
func (s *Schedule) Wake() {
	select {
	case s.wakeups <- struct{}{}:
	default:
	}
}

// An alarmHeap is a min-heap by due time.
type alarmHeap []*Alarm

func (h alarmHeap) Len() int           { return len(h) }
func (h alarmHeap) Less(i, j int) bool { return h[i].Due < h[j].Due }

func (h alarmHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index = i
	h[j].index = j
}

func (h *alarmHeap) Push(x any) {
	a := x.(*Alarm)
	a.index = len(*h)
	*h = append(*h, a)
}

func (h *alarmHeap) Pop() any {
	last := len(*h) - 1
	a := (*h)[last]
	a.index = -1
	(*h)[last] = nil
	*h = (*h)[:last]
	return a
}

// StatusOf returns the status of a message or an alarm in memory while it does not run.
func StatusOf(parked, postponed bool, failures int) store.Status {
	switch {
	case parked:
		return store.StatusParked
	case postponed:
		return store.StatusPostponed
	case failures > 0:
		return store.StatusFailed
	}
	return store.StatusWaiting
}
