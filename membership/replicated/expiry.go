package replicated

// This file decides which values have expired, and deletes them (rule 18).

import (
	"bytes"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/replicated/internal/disk"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/record"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/views"
)

// clockPatience limits the wait for further replicas, when the clocks of a quorum do not decide a question.
const clockPatience = time.Second

func (r *reading) hasExpired(now uint64) bool {
	return slices.ContainsFunc(r.record, func(c record.Cell) bool { return c.Expired(now) })
}

// undecided reports whether a value has expired by some clocks, but not by those of a quorum.
func (r *reading) undecided() bool {
	return slices.ContainsFunc(r.record, func(c record.Cell) bool { return c.Expired(r.latest) && !c.Expired(r.now) })
}

// noteClocks sets the times of a reading. Only the replicas that satisfy included count toward an expiry, because
// another could have a later deadline.
func (r *reading) noteClocks(round *round[disk.Result], included func(disk.Result) bool) {
	for _, a := range round.answers {
		if a.err != nil {
			continue
		}
		reached := func(from views.Replica) bool {
			other := round.answers.of(from)
			return other.err == nil && other.now >= a.now && included(other.reply)
		}
		if a.now > r.now && round.g.MetBy(reached) {
			r.now = a.now
		}
		r.latest = max(r.latest, a.now)
	}
}

// readFromAll returns a round with the records of all replicas that work. The caller must close it.
func (j *job) readFromAll(l limit, v *activeView, g *views.Group, stored []byte) (*round[disk.Result], error) {
	r, err := j.readRound(l, v, g, stored, g.All, nil)
	if err == nil {
		err = r.linger(l, clockPatience, func(from views.Replica) bool { return !v.peers[from].reads.failing.Load() })
	}
	return r, err
}

// readByMajority is like [job.read], but its result has the clocks of all replicas that work.
func (j *job) readByMajority(l limit, v *activeView, g *views.Group, stored []byte) (reading, error) {
	r, err := j.readFromAll(l, v, g, stored)
	defer r.close()
	if err != nil {
		return reading{}, err
	}

	merged, err := mergeReplies(r)
	agreed, ok := agreedResult(r)
	switch {
	case err != nil || !ok:
		return merged, err
	case len(merged.disputed) > 0:
		return newReading(r, agreed)
	}
	merged.agreed = bytes.Equal(merged.record.Encode(), agreed.Record)
	return merged, nil
}

// expire deletes the expired values of a reading that a quorum has, there and on a quorum. Another quorum may have
// an earlier clock, so only that keeps them from returning. While the disks are full it only omits them.
func (j *job) expire(l limit, v *activeView, stored []byte, r *reading) error {
	expired := r.record.Expired(r.now)
	for i := range expired {
		expired[i].Stamp = v.Number
	}
	r.record.Expire(r.now, v.Number)

	deletion := j.startMerge(v, v.ReplicasOf(stored), disk.Amend(stored, record.Lapse, expired))
	defer deletion.close()
	deletion.optional = true
	switch err := deletion.awaitQuorum(l); {
	case err == errUnwritable:
		return nil
	case err != nil:
		return err
	case !deletion.g.MetBy(func(from views.Replica) bool { return amended(deletion, from) }):
		return errAgain // a replica has a later deadline
	}
	return nil
}

// amended reports whether a replica has applied all of the amendment of a round.
func amended(r *round[disk.Result], from views.Replica) bool {
	a := r.answers.of(from)
	return a.err == nil && !a.reply.Incomplete()
}
