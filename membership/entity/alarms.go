package entity

import (
	"container/heap"
	"sync"
	"time"
)

// alarmTime converts the time of an alarm to Unix microseconds, rounded up and clamped to the
// range of a store. It returns 0 for the zero time.
func alarmTime(t time.Time) int64 {
	const last = 253402300799 // the end of the year 9999, in Unix seconds
	switch {
	case t.IsZero():
		return 0
	case t.Unix() >= last:
		return last * 1e6
	case t.Unix() < 0:
		return 1
	}
	return max(t.Add(time.Microsecond-1).UnixMicro(), 1)
}

func timeOfAlarm(at int64) time.Time {
	if at == 0 {
		return time.Time{}
	}
	return time.UnixMicro(at)
}

// earliestAlarm returns the index and the time of a state's earliest alarm, or the zero time.
// A key without a state has none unless it is pinned, or alarms would revive deleted keys.
func (p *program[S]) earliestAlarm(key string, state *S, exists bool) (index int, earliest time.Time) {
	if len(p.alarms) == 0 || !exists && !p.host.pinned[key] {
		return 0, earliest
	}
	for i, alarm := range p.alarms {
		if at := alarm.when(state); !at.IsZero() && (earliest.IsZero() || at.Before(earliest)) {
			index, earliest = i, at
		}
	}
	return index, earliest
}

func (p *program[S]) nextAlarm(key string, state *S, exists bool) int64 {
	_, at := p.earliestAlarm(key, state, exists)
	return alarmTime(at)
}

func (p *program[S]) alarmOf(key string, encoded []byte) (at int64) {
	if len(p.alarms) == 0 {
		return 0
	}
	err := p.host.guard(key, func() error {
		var state S
		err := p.decode(key, encoded, &state)
		if err == nil {
			at = p.nextAlarm(key, &state, len(encoded) > 0)
		}
		return err
	})
	if err != nil {
		return alarmTime(time.Now()) // its delivery logs the failure, and tries again
	}
	return at
}

// nextAlarm returns the alarm of the entity's state. A program without alarms keeps that of another
// program, such as the next release.
func (e *Entity[S]) nextAlarm(exists bool) int64 {
	if e.host.alarms == nil && exists {
		return e.alarm
	}
	return e.program.nextAlarm(e.Key(), &e.state, exists)
}

// commitInMemory saves a state together with its alarm. It reports false if the entity was killed.
func (e *Entity[S]) commitInMemory(state []byte, alarm int64, rearm bool) bool {
	return e.active.commit(state, func() {
		if alarm != e.alarm || rearm {
			e.host.alarms.set(e.Key(), alarm, rearm)
		}
	})
}

// schedule sets the alarm of a committed state in the host's queue, unless a was killed.
func (a *activation) schedule(at int64, rearm bool) {
	if q := a.host.alarms; q != nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		if !a.revoked {
			q.set(a.record.key, at, rearm)
		}
	}
}

// An alarmQueue holds the alarms of the keys that a host has a record of. In memory mode it is
// the only schedule. In store mode it makes the alarms of active entities punctual, and the
// store's queue repeats those that fail. Methods of a nil queue, as of a kind without alarms,
// see no alarms. It is safe for concurrent use, and its lock is taken last.
type alarmQueue struct {
	wake func() // called when the earliest alarm changes

	mu    sync.Mutex
	byKey map[string]*alarm
	heap  alarmHeap
	fired map[*alarm]bool // taken at least once
}

type alarm struct {
	key      string
	at, due  int64 // scheduled, and postponed after failures
	index    int   // in the heap, or -1 while it is being delivered
	delay    time.Duration
	failures int
}

func newAlarmQueue(wake func()) *alarmQueue {
	return &alarmQueue{wake: wake, byKey: make(map[string]*alarm), fired: make(map[*alarm]bool)}
}

// set schedules the alarm of key, or removes it if at is 0. An alarm that already has that time
// keeps its backoff, unless rearm is set.
func (q *alarmQueue) set(key string, at int64, rearm bool) {
	if q == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if old := q.byKey[key]; old != nil {
		if old.at == at && !rearm {
			return
		}
		q.remove(old)
	}
	if at != 0 {
		q.push(&alarm{key: key, at: at, due: at})
	}
}

func (q *alarmQueue) push(a *alarm) {
	q.byKey[a.key] = a
	if heap.Push(&q.heap, a); a.index == 0 {
		q.wake()
	}
}

func (q *alarmQueue) remove(a *alarm) {
	if a.index >= 0 {
		heap.Remove(&q.heap, a.index)
	}
	delete(q.byKey, a.key)
	delete(q.fired, a)
}

func (q *alarmQueue) has(key string) bool {
	if q == nil {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.byKey[key] != nil
}

// take returns the earliest alarm if it is due, and otherwise the time at which one is, if any.
// The caller must pass the alarm to finish.
func (q *alarmQueue) take(now time.Time) (_ *alarm, next time.Time) {
	if q == nil {
		return nil, next
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.heap) == 0 {
		return nil, next
	} else if due := q.heap[0].due; due > now.UnixMicro() {
		return nil, time.UnixMicro(due)
	}
	a := heap.Pop(&q.heap).(*alarm)
	q.fired[a] = true
	return a, next
}

// finish ends the delivery of an alarm. Unless the entity has replaced it, it has failed, and
// is postponed if repeat is set.
func (q *alarmQueue) finish(a *alarm, repeat bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.byKey[a.key] != a:
	case repeat:
		a.delay = min(max(2*a.delay, time.Second), redeliveryMax)
		a.failures++
		a.due = time.Now().Add(a.delay).UnixMicro()
		q.push(a)
	default:
		q.remove(a)
	}
}

// late counts the overdue alarms, and returns the greatest delay.
func (q *alarmQueue) late(now time.Time) (n int, oldest time.Duration) {
	q.visitLate(now, func(a *alarm) { n, oldest = n+1, max(oldest, now.Sub(time.UnixMicro(a.at))) })
	return n, oldest
}

// visitLate calls f for each overdue alarm, with q.mu held, in time proportional to their number.
func (q *alarmQueue) visitLate(now time.Time, f func(*alarm)) {
	if q == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for a := range q.fired {
		f(a)
	}
	var visit func(i int)
	visit = func(i int) {
		if i < len(q.heap) && q.heap[i].due <= now.UnixMicro() {
			if !q.fired[q.heap[i]] {
				f(q.heap[i])
			}
			visit(2*i + 1)
			visit(2*i + 2)
		}
	}
	visit(0)
}

// An alarmHeap is a min-heap by due time.
type alarmHeap []*alarm

func (h alarmHeap) Len() int           { return len(h) }
func (h alarmHeap) Less(i, j int) bool { return h[i].due < h[j].due }

func (h alarmHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *alarmHeap) Push(x any) {
	a := x.(*alarm)
	a.index, *h = len(*h), append(*h, a)
}

func (h *alarmHeap) Pop() any {
	last := len(*h) - 1
	a := (*h)[last]
	a.index, (*h)[last], *h = -1, nil, (*h)[:last]
	return a
}
