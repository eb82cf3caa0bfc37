package scheduler

import (
	"maps"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// noticeLife is the time for which a notice that was sent before a drop is assumed to be able to arrive.
const noticeLife = 5 * time.Second

// drops holds the recent drops of operators, by the ID of a row, or by "/" and a key for all its messages.
//
// Releasing the existing tasks is not enough. A sender's notice, the reply to a lease, or a call that
// another host has forwarded can be in flight during the drop, and arrive with a copy of the deleted row.
// Each of those paths checks this map.
type drops map[string]drop

// allRows is the entry of drops for a recall, which does not name its rows.
const allRows = "*"

type drop struct {
	at, expires time.Time
	confirmed   bool // the row has been deleted

	// alarm is the Created of the alarm that was running, if any. An alarm that works in batches nearly
	// always is, and the commit of a batch writes its row again. The host then repeats the deletion.
	alarm time.Time
}

// Forget keeps the handler of a row that an operator is dropping from starting.
//
// It is called twice. The call before the deletion releases the row's task. That returns the row to the
// table, so the host can lease it again before the deletion commits. The call after the deletion, with
// confirmed set, releases that second task.
func (s *Scheduler) Forget(id string, confirmed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := s.newDropLocked()
	d.confirmed = confirmed && id != ""
	if old := s.drops[id]; !old.alarm.IsZero() {
		d.alarm, d.expires = old.alarm, old.expires
	}
	if t := s.byID[id]; t != nil && t.IsAlarm() && t.started() {
		d.alarm, d.expires = t.Created, d.at.Add(protocol.MaxTimeout) // see endRun
	}
	s.drops[id] = d
	s.inbox.remove(id)
	s.releaseWaitingLocked(func(t *task) bool { return t.ID == id })
}

// ForgetMessages is like [Scheduler.Forget] for all messages to a key.
func (s *Scheduler) ForgetMessages(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.drops["/"+key] = s.newDropLocked()
	for _, t := range s.tasks {
		// A forwarded call may only be waiting, and a running handler can no longer commit.
		if t.Key == key && !t.IsAlarm() && (!t.started() || !t.local) {
			s.releaseLocked(t)
		}
	}
	if l := s.lanes[key]; l != nil {
		s.fillLocked(l)
	}
}

// Recall is like [Scheduler.Forget] for all rows, because an operator who cannot reach this host may have
// deleted any of them.
//
// The row of a new message is not due yet, so the queue would offer it only after two seconds. Such a message
// goes back to the inbox instead, and runs as soon as a lease has proved that it exists.
func (s *Scheduler) Recall() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.drops[allRows] = s.newDropLocked()
	for _, serial := range slices.Sorted(maps.Keys(s.tasks)) {
		if t := s.tasks[serial]; !t.started() && !t.leased() {
			s.inbox.remove(t.ID) // a repeated notice may have added it
			s.inbox.add(&task{Message: t.Message, added: t.added})
		}
	}
	s.releaseWaitingLocked(func(*task) bool { return true })
}

// newDropLocked returns a drop that lasts while a forwarded call can wait behind a handler. It removes
// those that have expired.
func (s *Scheduler) newDropLocked() drop {
	now := time.Now()
	maps.DeleteFunc(s.drops, func(_ string, old drop) bool { return now.After(old.expires) })
	return drop{at: now, expires: now.Add(s.config.StoreTimeout + 2*s.router.Placement().DeliveryTimeout())}
}

// since reports whether m may have been dropped at or after the given time.
func (ds drops) since(m *store.Message, t time.Time) bool {
	if len(ds) == 0 {
		return false
	}
	dropped := func(name string) bool { return !ds[name].at.Before(t) }
	return dropped(m.ID) || dropped(allRows) || !m.IsAlarm() && dropped("/"+m.Key)
}

// deleted reports whether the row with the given ID was recently deleted.
func (ds drops) deleted(id string) bool {
	d := ds[id]
	return d.confirmed && time.Now().Before(d.expires)
}

// endRun lets the drop of an alarm expire after its run, because the key may later set a new alarm for
// the same time.
func (ds drops) endRun(id string, err error) {
	switch d := ds[id]; {
	case d.alarm.IsZero():
	case err != nil:
		delete(ds, id)
	default: // a next batch follows at once
		d.expires = time.Now().Add(policy.MinLease)
		ds[id] = d
	}
}

// dropAgain deletes a row that has just been changed if it is the next batch of a dropped alarm, and
// reports whether it is.
//
// Suppose that an alarm works in batches through entity.Tx.Continue, and an operator drops it while a batch
// runs. The commit of that batch writes the row again, which undoes the drop. The new row has the alarm's
// original time as its Created, so the host recognizes it here. An alarm for any other time is a new one,
// and stays.
func (s *Scheduler) dropAgain(row store.Row) bool {
	if !row.IsAlarm() || s.config.Drop == nil {
		return false
	}
	s.mu.Lock()
	d := s.drops[row.ID]
	if !d.alarm.IsZero() {
		delete(s.drops, row.ID)
	}
	s.mu.Unlock()
	if !row.Created.Equal(d.alarm) || time.Now().After(d.expires) {
		return false
	}
	// After a failure the lease expires, and the alarm continues.
	s.config.Reporter.LogQueueFailure(s.deleteRow(s.config.Life, row.ID))
	return true
}
