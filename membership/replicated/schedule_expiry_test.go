package replicated

// This file adds renewals, wrong clocks and a backup to the schedules.

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"
)

// A wrongClock is the one clock of a schedule that is wrong, if any.
type wrongClock struct {
	node string
	skew time.Duration
}

func drawWrongClock(seed uint64, copies int) wrongClock {
	rng := rand.New(rand.NewPCG(seed, 2000))
	node := pick(rng, []string{"", "n2", "n2", "client"})
	if node == "" || node == "n2" && copies == 1 {
		return wrongClock{}
	}
	return wrongClock{node, pick(rng, []time.Duration{24 * time.Hour, 50 * time.Second, -50 * time.Second, -24 * time.Hour})}
}

// slack returns the time by which a value's life may differ from the one that its writer has asked for.
func (w wrongClock) slack() time.Duration {
	if w.node == "" {
		return 0
	}
	return 2 * time.Second
}

// onClockOf returns a deadline on the clock of a store's caller.
func onClockOf(s *Store, deadline time.Time) time.Time {
	if deadline.IsZero() {
		return deadline
	}
	return deadline.Add(s.pace.skew)
}

// canTranslate reports false for a member whose clock is wrong, until one of its calls has found the store's clock.
// Before that nothing tells it which clock is right, if only one other member answers.
func canTranslate(ctx context.Context, s *Store) bool {
	if isClient := s.storage == nil; isClient || s.pace.skew == 0 {
		return true
	}
	if s.offset.Load() == 0 {
		_, _, _ = s.GetEntry(ctx, "clock")
	}
	return s.offset.Load() != 0
}

// A renewal is a call of Extend.
type renewal struct {
	deadline time.Time
	endedAt  int // 0 while it may still take effect
}

// mayHaveExpired reports whether a read that has ended may lack the value of w because of its deadline.
func (l *ledger) mayHaveExpired(w *write) bool { return w.expiredAt(time.Now().Add(l.clock.slack())) }

// hasExpiredLocked reports whether a read that began at start must lack the value of w because of its deadline.
func (l *ledger) hasExpiredLocked(key string, w *write, start time.Time) bool {
	if l.clock.node == "n2" && l.clock.skew < 0 {
		return false // it decides for a read that the faults leave without a majority of right clocks
	}
	start = start.Add(-l.clock.slack())
	renewed := func(r *renewal) bool { return (r.endedAt == 0 || r.endedAt > w.beganAt) && start.Before(r.deadline) }
	return w.expiredAt(start) && !slices.ContainsFunc(l.renewals[key], renewed)
}

// extend calls Extend, and records its promise.
func (l *ledger) extend(ctx context.Context, s *Store, key string, deadline time.Time) {
	if !canTranslate(ctx, s) {
		return
	}
	r, began := &renewal{deadline: deadline.Truncate(time.Millisecond)}, l.tick()
	l.mu.Lock()
	l.renewals[key] = append(l.renewals[key], r)
	l.mu.Unlock()

	found, err := s.Extend(ctx, key, onClockOf(s, deadline))
	if err != nil {
		l.count("failed-extends")
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.now++; s.member.Load() != nil { // a client may have sent it to a second member too
		r.endedAt = l.now
	}
	if found {
		l.counts["extends"]++
		l.promiseLocked(key, began, r.deadline)
		return
	}
	l.counts["extends-of-absent-keys"]++
	_, missing := l.checkLocked("an Extend", key, began, nil)
	for _, w := range missing {
		l.removeLocked(w)
	}
}

// promiseLocked moves the deadlines of the values that a successful Extend has certainly found.
func (l *ledger) promiseLocked(key string, began int, deadline time.Time) {
	var candidates []*write
	for _, w := range l.values[key] {
		if !w.refused && (w.goneAt == 0 || w.goneAt >= began) {
			candidates = append(candidates, w)
		}
	}
	if len(candidates) == 0 {
		l.errorf("violation of rule 21: an Extend of %s has found a value that was gone", key)
	}
	for _, w := range candidates {
		found := len(candidates) == 1 || w.visibleAt != 0 && w.visibleAt < began && !l.mayHaveExpired(w)
		if found && w.expiredAt(deadline) {
			w.deadline = deadline
			if w.goneAt != 0 && len(w.named)+len(l.sets[key]) == 0 && !l.mayHaveExpired(w) {
				l.errorf("violation of rule 21: %s has expired during an Extend that succeeded", key)
			}
		}
	}
}

// startRenewers starts clients that renew the keys of other clients, and sessions of their own around the deadline.
func (s *schedule) startRenewers(ctx context.Context, seed uint64, shared []string) {
	lifetime := func(rng *rand.Rand) time.Time { return time.Now().Add(time.Duration(rng.Int64N(int64(maxLifetime)))) }
	s.background.Go(func() {
		rng := rand.New(rand.NewPCG(seed, 2001))
		for sleep(ctx, time.Duration(rng.Int64N(int64(time.Second)))) {
			s.ledger.extend(ctx, s.anyStore(rng), pick(rng, shared), lifetime(rng))
		}
	})

	var sessions []string
	for i := range 12 {
		sessions = append(sessions, fmt.Sprint("session", i))
	}
	s.keys = append(s.keys, sessions...)
	s.background.Go(func() {
		rng := rand.New(rand.NewPCG(seed, 2002))
		for _, key := range sessions {
			deadline := time.Now().Add(2 * time.Second)
			_, _ = s.ledger.write(ctx, s.anyStore(rng), key, held{version: none(key)}, false, deadline)

			var requests sync.WaitGroup
			for i := range 8 {
				spread := pick(rng, []time.Duration{20 * time.Millisecond, 200 * time.Millisecond, time.Second})
				at, store := deadline.Add(time.Duration(rng.Int64N(int64(2*spread)))-spread), s.anyStore(rng)
				requests.Go(func() {
					if sleep(ctx, time.Until(at)); i%2 == 0 {
						s.ledger.extend(ctx, store, key, time.Now().Add(maxLifetime))
					} else {
						_, _ = s.ledger.get(ctx, store, key)
					}
				})
			}
			requests.Wait()
			_, _ = s.ledger.get(ctx, s.anyStore(rng), key)
		}
	})
}

// checkBackup exports the store, imports the result into a new one, and compares them. It first lets writes
// race past the limits of a key, and gives some values deadlines.
func (s *schedule) checkBackup(via string) {
	ctx, members := s.Context(), s.members(via)
	var writes sync.WaitGroup
	for i := range 2 * MaxSiblings {
		store, deadline := s.store(members[i%len(members)]), time.Now().Add(time.Hour+time.Duration(i)*time.Millisecond)
		writes.Go(func() {
			_, _ = store.PutUntil(ctx, "crowded", none("crowded"), fmt.Append(nil, i), onClockOf(store, deadline))
		})
	}
	writes.Wait()

	source := s.exportOf(s.store(via))
	target := newCluster(s.T, options{nodes: 1, copies: 1}).store("n1")
	for _, e := range source {
		if written, err := target.Import(ctx, e, false); !written || err != nil {
			s.Fatalf("the import of %s returned %v, %v", e.Key, written, err)
		}
	}
	equal := func(a, b Entry) bool {
		return a.Key == b.Key && slices.EqualFunc(a.Values, b.Values, func(a, b Value) bool { return compareValues(a, b) == 0 })
	}
	if restored := s.exportOf(target); !slices.EqualFunc(source, restored, equal) {
		s.Errorf("the backup has %v, and its import %v", source, restored)
	}

	for _, key := range append(s.keys, "crowded") {
		values, _, err := s.store(via).Get(ctx, key)
		s.ok(err)
		restored, _, err := target.Get(ctx, key)
		s.ok(err)
		if len(restored) != len(values) {
			s.Errorf("%s has %d values, and %d after a restore", key, len(values), len(restored))
		}
		s.ledger.counts["most-restored-values"] = max(s.ledger.counts["most-restored-values"], len(restored))
	}
}

// exportOf returns the entries of a store, with the keys and their values sorted.
func (c *cluster) exportOf(s *Store) (entries []Entry) {
	for e, err := range s.Export(c.Context()) {
		c.ok(err)
		slices.SortFunc(e.Values, compareValues)
		entries = append(entries, e)
	}
	slices.SortFunc(entries, func(a, b Entry) int { return strings.Compare(a.Key, b.Key) })
	return entries
}

func compareValues(a, b Value) int {
	return cmp.Or(bytes.Compare(a.Data, b.Data), a.Deadline.Compare(b.Deadline))
}
