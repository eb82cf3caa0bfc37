package scheduler

import (
	"maps"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// This file extends holds to the messages that were sent in memory mode, which have no rows.

const (
	// announceInterval is the time between the notices of a hold. The first must arrive within moveNotice.
	announceInterval = 50 * time.Millisecond

	// announcedTerm is how long a notice holds its keys.
	announcedTerm = 500 * time.Millisecond
)

// AdmitFromMemory returns protocol.ErrHeld while the previous owner of key may be running one of its jobs.
//
// A message that was sent in memory mode has no row. Its sender calls the entity directly, so the entity
// asks here, and the sender tries again. Among separated instances the message cannot take a turn at the key,
// so it counts as an update there; see [Scheduler.AdmitUpdate].
func (s *Scheduler) AdmitFromMemory(key string) error {
	p := s.router.Placement()
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.Separated || !s.heldLocked(p, key) {
		return nil
	}
	s.noteWaitLocked()
	return protocol.ErrHeld
}

// AnnounceHold keeps the new owner of key from starting its messages and alarms, until done is closed.
// It does not block.
//
// Suppose that a key moves while this host runs a message without a row. The new owner's look finds no
// lease, so it would start the key's next message, and one of the two commits would fail. This host
// therefore repeats a notice until the entity has stopped. An idle entity stops before the first is due.
func (s *Scheduler) AnnounceHold(key string, done <-chan struct{}) {
	addKey := func(n *protocol.Notice) { n.Held = append(n.Held, []byte(key)) }
	go func() {
		for {
			select {
			case <-time.After(announceInterval):
			case <-done:
				return
			case <-s.config.Life.Done():
				return
			}
			// The key may have moved again.
			if owner, ok := s.router.Placement().HostOf(key); ok && !owner.Local() {
				s.courier.post(s.config.Kind, owner, addKey)
			}
		}
	}()
}

// receiveHolds records the holds that a notice announces.
func (s *Scheduler) receiveHolds(keys [][]byte) {
	// Without leases the host never looks, so the holds would not end.
	if len(keys) == 0 || !s.config.Queue.HasLeases() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.holds.announced == nil {
		s.holds.announced = make(map[string]time.Time)
	}
	for _, key := range keys {
		s.holds.announced[string(key)] = time.Now().Add(announcedTerm)
	}
}

// expireAnnouncedLocked ends the holds whose notices have stopped, and reports whether there were any. Only a
// look does so, because the epoch must change first, or the next delivery would use a state that the holder has replaced.
func (s *Scheduler) expireAnnouncedLocked() bool {
	now, before := time.Now(), len(s.holds.announced)
	maps.DeleteFunc(s.holds.announced, func(_ string, end time.Time) bool { return now.After(end) })
	return len(s.holds.announced) < before
}
