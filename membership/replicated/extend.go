package replicated

// This file moves the deadlines of a key's values (rule 21).
//
// An expiry deletes the same dot that an extension changes, and a deletion wins every merge. So an extension may
// succeed only if no expiry can follow it. An expiry reads a quorum after the deadline, so a quorum that stores the
// new deadline before the old one excludes it. But the old one may itself stem from an extension that came too
// late, and whose expiry is still in flight. Therefore a value also has a confirmed deadline, which an extension
// raises only after it has succeeded, and which the next one must precede.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/replicated/internal/disk"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/record"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/rule"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/views"
)

// An extension by at most smallGain milliseconds shares its confirmation with those of the next confirmDelay. A
// crash then leaves only that much of a value's life unconfirmed, which is within the promised 2 seconds.
const (
	smallGain    = 1500
	confirmDelay = time.Second
)

var (
	errTooLate = errors.New("too few replicas have stored a new deadline before the old one had passed on their clocks, so all must answer")

	// errUnsettled is the result of an attempt that needs a repair or an expiry first.
	errUnsettled = errors.New("the replicas differ, or a value may have expired")
)

// An extension is one call of [Store.Extend].
type extension struct {
	*member
	key      string
	deadline uint64
	clock    *clockCheck
	found    bool
}

// extend gives the values of a key at least the given deadline, and reports whether it has any.
func (m *member) extend(ctx context.Context, key string, deadline uint64, clock *clockCheck) (found bool, _ error) {
	// Take a place among the requests that this node has in progress (limiter.go).
	held, err := m.limiterOf(key, true).enter(ctx)
	if err != nil {
		return false, err
	}

	x := &extension{member: m, key: key, deadline: deadline, clock: clock}
	l, failures := newLimit(ctx), 0

	// inStore runs the function in the store's current view. It runs it again after errAgain, and if a change of the
	// view has made it fail.
	err = m.inStore(l, func(v *activeView) error {
		// The first attempt is the cheap one. Those after a failure also repair the replicas, and delete expired
		// values.
		err := x.attempt(l, v, failures > 0)
		if err != errUnsettled && err != errTooLate {
			return err
		}

		// A few quick attempts get past a race with another request. If they all fail, the cause lasts until a replica
		// returns or a deadline passes, so pause between further attempts.
		if failures++; failures > 3 {
			held.leave(err) // such a wait is no load, and must not keep other keys waiting
			held = place{}  // so that the leave below does nothing
			if !sleep(ctx, retryPause) || l.err() != nil {
				return fmt.Errorf("%w: %w", err, l.err())
			}
		}

		// The replicas may have different deadlines. If all of them share a later one, reconcile confirms it, and the
		// next attempt then has time until that deadline.
		if err == errTooLate {
			err = x.reconcile(l, v)
		}
		if err == nil || err == errUnsettled {
			return errAgain
		}
		return err
	})
	held.leave(err)
	return x.found && err == nil, err
}

// attempt reads the key, and raises its deadlines. A thorough attempt reads as Get does, which repairs the replicas and
// deletes expired values. Any other reads the record without its values.
func (x *extension) attempt(l limit, v *activeView, thorough bool) error {
	// A job counts toward the node's limits on requests and memory. begin fails if those are reached.
	j := &job{member: x.member, key: x.key, outlines: !thorough}
	if err := j.begin(0); err != nil {
		return err
	}
	defer j.end()
	stored, g := v.Locate(x.key)

	var r reading
	var err error
	if thorough {
		r, err = j.readSettled(l, v, false)
	} else {
		r, err = j.read(l, v, g, stored, false)
	}
	if err != nil {
		return err
	}

	// The deadline was computed on the caller's clock. Fail if that differs from the replicas' clocks, so that the
	// caller can correct the deadline and send it again.
	if err := x.clock.verify(l, x.member, v, stored); err != nil {
		return err
	}

	// cells holds the key's values with their new deadline. before is the earliest confirmed deadline that must move:
	// the new one has to be stored before that time. It is 0 if no value needs a later deadline.
	cells, before := r.record.Raised(x.deadline, v.Number)
	x.found = len(cells) > 0
	switch {
	case !thorough && (r.hasExpired(r.latest) || !r.agreed && !x.found):
		// A value has expired on the latest of the replicas' clocks, or the replicas differ and no value was found.
		// Only a thorough read can tell whether the key still has a value.
		return errUnsettled
	case before == 0 && (r.agreed || thorough):
		return nil // a quorum has the values, and none expires too early
	case before != 0 && before <= r.now:
		// The confirmed deadline has passed on the clocks of a quorum, which is the time r.now. A raise could no longer
		// succeed, and would only leave one more deadline that is not confirmed.
		return errTooLate
	}

	// Some deadline must move, or the replicas do not all have the later one yet.
	return x.raise(l, v, stored, cells, before)
}

// raise stores the new deadline of some cells on a quorum, before the given time unless that is 0.
func (x *extension) raise(l limit, v *activeView, stored []byte, cells record.Record, before uint64) error {
	r := x.startMerge(v, v.ReplicasOf(stored), disk.Amend(stored, record.Raise, cells))
	finish := func(l limit) error {
		err := awaitRaise(l, r, before)
		if err == nil && before != 0 {
			x.confirm(l.ctx, stored, cells, before)
		}
		return err
	}

	err := finish(l)
	if err != nil && l.ctx.Err() != nil {
		// The new deadline is on its way, and would stay unconfirmed if the extension ended with its caller.
		go func() {
			defer r.close()
			_ = finish(limit{x.life, l.deadline})
		}()
		return err
	}
	r.close()
	return err
}

// awaitRaise returns nil once a quorum has stored the deadlines of a round, before the given time unless that is 0.
func awaitRaise(l limit, r *round[disk.Result], before uint64) error {
	if err := r.awaitQuorum(l); err != nil {
		return err
	}

	// A replica reads its clock after its commit, so any later read shows the new deadline.
	inTime := func(from views.Replica) bool {
		return amended(r, from) && (before == 0 || r.answers.of(from).now < before)
	}
	if !r.g.MetBy(inTime) {
		_ = r.linger(l, clockPatience, func(from views.Replica) bool { // a round without accept has no error
			return !r.g.MetBy(inTime) && !r.v.peers[from].merges.failing.Load()
		})
	}
	if !r.g.MetBy(inTime) {
		return errTooLate
	}
	return nil
}

// confirm stores that the extension has succeeded. The values live without that too, but after their confirmed
// deadline an extension would need all replicas. So only a small gain is confirmed after the call has returned.
func (x *extension) confirm(ctx context.Context, stored []byte, cells record.Record, before uint64) {
	op := disk.Amend(stored, record.Confirm, cells)
	if x.deadline-before > smallGain || before < shift(x.now(), x.clock.offset)+2*smallGain {
		confirmed := make(chan struct{})
		go func() {
			defer close(confirmed)
			x.confirmDeadline(op)
		}()
		select {
		case <-confirmed:
		case <-ctx.Done():
		}
		return
	}

	// The key is renewed often, and its next commit should not wait behind that of each confirmation.
	values := string(cells.AppendDots(slices.Clone(stored)))
	if x.unconfirmed.add(values, x.deadline, op) {
		m := x.member
		time.AfterFunc(confirmDelay, func() { m.confirmDeadline(m.unconfirmed.take(values)) })
	}
}

// unconfirmedDeadlines holds the confirmations that wait, by their key and dots. The zero value is ready to use.
type unconfirmedDeadlines struct {
	mu      sync.Mutex
	waiting map[string]unconfirmedDeadline
}

type unconfirmedDeadline struct {
	deadline uint64
	op       disk.Operation
}

// add keeps a confirmation unless one with a later deadline waits, and reports whether it is the first.
func (u *unconfirmedDeadlines) add(values string, deadline uint64, op disk.Operation) (first bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.waiting == nil {
		u.waiting = make(map[string]unconfirmedDeadline)
	}
	other, waits := u.waiting[values]
	if deadline > other.deadline {
		u.waiting[values] = unconfirmedDeadline{deadline, op}
	}
	return !waits
}

func (u *unconfirmedDeadlines) take(values string) disk.Operation {
	u.mu.Lock()
	defer u.mu.Unlock()
	defer delete(u.waiting, values)
	return u.waiting[values].op
}

// confirmDeadline sends a confirmation to a quorum. It counts toward the node's load, but is never refused.
func (m *member) confirmDeadline(op disk.Operation) {
	m.load.jobs.Add(1)
	defer m.load.jobs.Add(-1)
	l := newLimit(m.life)
	_ = m.inStore(l, func(v *activeView) error {
		r := m.startMerge(v, v.ReplicasOf(op.Key), op)
		defer r.close()
		return r.awaitQuorum(l)
	})
}

// reconcile gives all replicas the merge of their records, after an extension has come too late. If all have answered,
// it also confirms the deadlines that they share.
func (x *extension) reconcile(l limit, v *activeView) error {
	j := &job{member: x.member, key: x.key}
	if err := j.begin(0); err != nil {
		return err
	}
	defer j.end()

	stored, g := v.Locate(x.key)
	r, err := j.readFromAll(l, v, g, stored)
	defer r.close()
	if err != nil {
		return err
	}

	// A dispute is a write for which two replicas have different values, which only damage can cause.
	merged, err := mergeReplies(r)
	if err != nil || len(merged.disputed) > 0 {
		return err // the next read settles a dispute
	}

	// Keep each replica's own record, to find the deadlines that all of them have.
	replicas := make([]record.Record, len(r.answers)) // one that has not answered shares no deadline
	for i, a := range r.answers {
		if err := replicas[i].Merge(a.reply.Record); err != nil {
			return err
		}
	}

	// Soon after a handoff, a former replica may still hold a deletion that these have not seen (rule 21).
	if rule.AllCopiesInView(v.Number, v.Synced) {
		merged.record.ConfirmCommon(replicas, v.Number)
	}

	repair := x.startMerge(v, g, disk.Operation{Key: stored, Record: merged.record.Encode()})
	defer repair.close()
	return repair.awaitQuorum(l)
}
