package sqlbase

import (
	"cmp"
	"container/list"
	"context"
	"time"
)

// probation is the number of consecutive writes that must pass before a class shares batches again,
// once one of its writes has waited by itself. A lock on a gap may block only some of them.
const probation = 4

// A quarantine holds the writes of a [Batcher] that may need a lock, so that the others stay in batches.
//
// A lock on a table, a gap or an uncommitted row shows only to a write that waits for it. After such a
// wait, the quarantine takes every write that uses the table, and one worker sends them singly. A write that
// passes releases its class. The batcher's mutex guards all fields.
type quarantine struct {
	writes  list.List     // of *Write
	locks   sightings     // by their scope
	owed    map[class]int // the passes that release a class; 1 if it is missing
	working bool
	waited  bool      // no write has passed since the last one was blocked
	sent    time.Time // when the write in flight was sent, or zero
}

// A class is a set of writes that tend to need the same locks. The indexes of each table start with a
// kind, so a locked range usually belongs to one.
type class struct {
	kind, receiver string
	needs          needs
}

// needs is a set of changes beside the update of a state. The higher ones can meet more locks.
type needs uint8

const (
	consumesMessage needs = 1 << iota
	movesRequests
	setsDocument
	setsAlarm
	sendsMessage
	createsState
)

// A suspicion is the evidence that one write needs a lock.
type suspicion uint8

const (
	unsuspected suspicion = iota
	waitedOnce            // in a batch; the write follows its class
	waitedAgain           // in a batch, although its class had passed
	waitedAlone
)

// Block settles a batch that was rolled back after it had waited for a lock.
func Block(batch []*Write, lock *LockError) {
	for _, w := range batch {
		w.Repeat(lock, false)
		w.blocker = lock
	}
}

func (w *Write) class() class {
	c := class{kind: w.Kind}
	if len(w.Consume) > 0 {
		c.needs |= consumesMessage
	}
	if len(w.Requests) > 0 {
		c.needs |= movesRequests
	}
	if w.SetDocument {
		c.needs |= setsDocument
	}
	if w.SetAlarm {
		c.needs |= setsAlarm
	}
	if len(w.Send) > 0 {
		c.needs |= sendsMessage
		c.receiver = w.Send[0].Kind
	}
	if w.Old == 0 {
		c.needs |= createsState
	}
	return c
}

// uses reports whether w may need a lock that has the given scope.
func (w *Write) uses(scope string) bool {
	switch scope {
	case newStates:
		return w.Old == 0
	case QueueSuffix:
		return w.class().needs&(consumesMessage|setsAlarm|sendsMessage) != 0
	case RequestsSuffix:
		return len(w.Requests) > 0
	case DocumentsSuffix:
		return w.SetDocument
	}
	return true
}

// holds reports whether w belongs in the quarantine.
func (q *quarantine) holds(w *Write) bool {
	if !q.sent.IsZero() && time.Since(q.sent) >= hangAfter {
		return false
	}
	if w.suspicion >= waitedAgain {
		return true
	}
	// A lock is not sighted while the worker is busy with the writes that pass.
	if q.working && q.owed[w.class()] > 0 {
		return true
	}
	return q.locks.find(w.uses) != nil && q.owes(w.class()) > 0
}

func (q *quarantine) owes(c class) int {
	if passes, known := q.owed[c]; known {
		return passes
	}
	return 1
}

// blocked records that w has waited for w.blocker, alone or in a batch.
func (q *quarantine) blocked(w *Write, alone bool) {
	if !q.working && q.locks.latest() == nil { // the passes under an earlier lock prove nothing
		q.owed = make(map[class]int)
	}
	q.waited = true
	q.locks.add(w.blocker.scope(), w.blocker)
	switch c := w.class(); {
	case w.suspicion == waitedAlone: // one write that stays blocked must not keep its class here
		w.later = true
	case alone:
		w.suspicion = waitedAlone
		q.owed[c] = probation
	case w.uses(w.blocker.scope()):
		w.suspicion = min(w.suspicion+1, waitedAgain)
		q.owed[c] = max(q.owes(c), 1)
	}
}

// passed records that w was sent alone, and has not waited. It reports whether that releases the class.
func (q *quarantine) passed(w *Write) bool {
	w.suspicion = unsuspected
	q.waited = false
	owed := q.owes(w.class())
	q.owed[w.class()] = max(owed-1, 0)
	if owed == 2 { // a probation is ending, and probably so has the lock
		for c, passes := range q.owed {
			q.owed[c] = min(passes, 1)
		}
	}
	return owed == 1
}

// next returns the write that is most likely to pass, or nil if none is worth sending.
func (q *quarantine) next() *Write {
	var untried, retry *Write
	// Among equals, the newest write has the most time left, whereas retries take turns.
	for e := q.writes.Back(); e != nil; e = e.Prev() {
		switch w := e.Value.(*Write); {
		case w.suspicion != waitedAlone:
			if untried == nil || q.precedes(w.class(), untried.class()) {
				untried = w
			}
		case !q.waited || time.Until(w.deadline) > lingerLimit: // a caller that leaves during the wait gets an unknown outcome
			retry = w
		}
	}
	return cmp.Or(untried, retry)
}

func (q *quarantine) precedes(c, d class) bool {
	return cmp.Or(cmp.Compare(q.owes(c), q.owes(d)), cmp.Compare(c.needs, d.needs)) < 0
}

// workQuarantine sends the quarantined writes, one at a time.
func (b *Batcher) workQuarantine() {
	for b.continueQuarantine() {
		ctx, cancel := context.WithTimeout(context.Background(), max(firstOpenLimit, b.opens.limit()))
		send, err := b.open(ctx, true)
		cancel()
		if err != nil {
			b.liftQuarantine()
			continue
		}
		batch := b.takeQuarantined()
		// A silent connection may hold this worker for many minutes.
		silent := time.AfterFunc(hangAfter, b.liftQuarantine)
		send(batch)
		silent.Stop()
		b.settleQuarantined(batch)
	}
}

func (b *Batcher) continueQuarantine() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.quarantine.working = b.quarantine.next() != nil
	return b.quarantine.working
}

// liftQuarantine leaves all writes to the other workers, which handle the faults of connections.
func (b *Batcher) liftQuarantine() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.quarantine.locks = sightings{}
	clear(b.quarantine.owed)
	for e := b.quarantine.writes.Front(); e != nil; e = e.Next() {
		e.Value.(*Write).suspicion = unsuspected
	}
	b.regroupLocked(&b.quarantine.writes)
	b.dispatchLocked()
}

func (b *Batcher) takeQuarantined() []*Write {
	b.mu.Lock()
	defer b.mu.Unlock()
	w := b.quarantine.next()
	if w == nil {
		return nil
	}
	b.removeLocked(w)
	b.quarantine.sent = time.Now()
	return []*Write{w}
}

func (b *Batcher) settleQuarantined(batch []*Write) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.quarantine.sent = time.Time{}
	for _, w := range batch {
		if w.blocker == nil && b.quarantine.passed(w) {
			b.regroupLocked(&b.quarantine.writes)
		}
	}
	b.settleLocked(batch)
	b.dispatchLocked()
}

// recordBlockedLocked starts or extends the quarantine if a batch has waited for a lock.
func (b *Batcher) recordBlockedLocked(batch []*Write) {
	waited := false
	for _, w := range batch {
		if w.blocker != nil {
			b.quarantine.blocked(w, len(batch) == 1)
			w.blocker = nil
			waited = true
		}
	}
	if waited {
		b.regroupLocked(&b.queue)
	}
}

// regroupLocked moves each write of a list to the queue or the quarantine, whichever it now belongs in.
func (b *Batcher) regroupLocked(writes *list.List) {
	for range writes.Len() {
		w := writes.Front().Value.(*Write)
		b.removeLocked(w)
		b.pushLocked(w)
	}
}
