package model_test

// This file adds deadlines to the model (rules 18 and 21). Its walks have the same faults, but other requests.

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/record"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/rule"
)

const (
	anyClock        bug = "let any replica's clock decide an expiry"
	otherClocks     bug = "let the clock of another member break a tie"
	noDeletion      bug = "omit an expired value without deleting it"
	listByQuorum    bug = "omit a key from a listing once it has expired on a quorum"
	blindLapse      bug = "delete a value that has got a later deadline"
	lateRaise       bug = "count a replica that has stored an extension after the deadline"
	raiseExpired    bug = "extend a value that has expired on its replica"
	noConfirmation  bug = "rely on an unconfirmed deadline"
	commonByQuorum  bug = "confirm a deadline that only a quorum has"
	commonAfterMove bug = "confirm a deadline that all replicas have, right after a handoff"
)

func TestExpiryWalks(t *testing.T) {
	testenv.SkipUnderRace(t, "it runs in one goroutine")
	var trace func(string, ...any)
	if *traceWalk {
		trace = t.Logf
	}
	var sum expiryTotals
	count := cmp.Or(*walkCount, testenv.Size[uint64](20, 2_000, 100_000))
	for seed := *firstWalk; seed < *firstWalk+count; seed++ {
		if failure := expiryWalk(seed, noBug, &sum, trace); failure != "" {
			t.Errorf("seed %d: %s", seed, failure)
		}
	}
	t.Logf("%d walks: %+v", count, sum)
	if count >= 20 && (sum.extended < int(count) || sum.lapsed < int(count) || sum.reconciled == 0) {
		t.Error("the walks have exercised too little to show anything")
	}
}

// See TestBugsAreFound for the seeds.
func TestExpiryBugsAreFound(t *testing.T) {
	testenv.SkipUnderRace(t, "it runs in one goroutine")
	for b, first := range map[bug]uint64{
		anyClock: 9, otherClocks: 374, noDeletion: 1, listByQuorum: 448, blindLapse: 2572973, lateRaise: 8, raiseExpired: 53, noConfirmation: 122,
		commonByQuorum: 9554843, commonAfterMove: 20826065,
	} {
		t.Run(string(b), func(t *testing.T) {
			const seeds = 5_000
			for seed := first; seed < first+seeds; seed++ {
				if failure := expiryWalk(seed, b, new(expiryTotals), nil); failure != "" && !strings.HasPrefix(failure, "liveness") {
					t.Logf("seed %d: %s", seed, failure)
					return
				}
			}
			t.Errorf("%d walks have not found the bug", seeds)
		})
	}
}

type expiryTotals struct{ extended, lapsed, reconciled int }

// An expiry holds the state that a walk with deadlines adds to its world.
type expiry struct {
	*world
	sum      *expiryTotals
	skews    [nodes]int
	lifetime int

	// For each value: the deadline that its callers were promised, and the earliest one at which a replica has deleted it.
	promised, lapsed map[record.Dot]uint64
	values           map[record.Dot]*write
	omitted          map[*write]int // the step at which a listing has first omitted a value
}

// epoch keeps a clock that is behind positive.
const epoch = 10_000

func expiryWalk(seed uint64, b bug, sum *expiryTotals, trace func(string, ...any)) string {
	w := newWorld(seed, b, new(totals), trace)
	e := &expiry{world: w, sum: sum, lifetime: pick(w, 20, 60, 200), omitted: make(map[*write]int)}
	e.promised, e.lapsed, e.values = make(map[record.Dot]uint64), make(map[record.Dot]uint64), make(map[record.Dot]*write)
	e.skews[w.rng.IntN(nodes)] = pick(w, 0, 0, -1000, -10, 10, 1000)

	w.every(pick(w, 2, 5, 15), e.randomRequest)
	w.every(60, func() { w.backUp(w.anyNode()) })
	if len(w.faults) > 0 {
		w.every(w.faultGap, func() { pick(w, w.faults...)(w.anyNode()) })
	}
	w.runUntil(faultTime, func() bool { return false })
	if w.failure == "" {
		w.finish()
	}
	return w.failure
}

func (e *expiry) trueTime() uint64        { return uint64(epoch + e.now) }
func (e *expiry) clock(s *process) uint64 { return uint64(epoch + e.now + e.skews[s.self]) }

func (e *expiry) randomRequest() {
	p, key := e.anyNode().process, pick(e.world, 0, 0, e.rng.IntN(keys))
	if p == nil {
		return
	}
	q := &timedRequest{expiry: e, p: p, key: key, began: e.step, limit: e.now + e.opDeadline}
	deadline := e.trueTime() + uint64(e.lifetime)
	p.run(func() {
		switch n := e.rng.IntN(40); {
		case n < 16:
			q.extend(deadline)
		case n < 32:
			q.get(func(r record.Record) {
				if len(r.Values()) == 0 {
					q.put(r, deadline)
				}
			})
		case n < 38:
			q.list()
		case n < 39:
			q.get(func(r record.Record) { q.put(r, deadline) })
		default:
			p.write(key, &version{}, true, true)
		}
	})
}

// A timedRequest is one call of a caller.
type timedRequest struct {
	*expiry
	p            *process
	key          int
	began, limit int // the step of its start, and the tick at which it fails
}

// A timedReply is a replica's reply with its clock.
type timedReply struct {
	record   []byte
	complete bool // of an amendment
	now      uint64
}

type timedReplies map[replica]timedReply

func (replies timedReplies) merged() (r record.Record) {
	for reply := range maps.Values(replies) {
		if err := r.Merge(reply.record); err != nil {
			panic(err)
		}
	}
	return r
}

// quorumOf reports whether the replies that satisfy f are a quorum.
func (q *timedRequest) quorumOf(v *view, replies timedReplies, f func(timedReply) bool) bool {
	counts := func(r replica) bool { reply, ok := replies[r]; return ok && f(reply) }
	return !slices.ContainsFunc(q.p.quorums(v, q.key), func(quorum quorum) bool { return !quorum.metBy(counts) })
}

// everyReplica returns quorums that need all replicas of the key.
func (q *timedRequest) everyReplica(v *view) []quorum {
	all := q.p.quorums(v, q.key)
	for i := range all {
		all[i].need = len(all[i].replicas)
	}
	return all
}

// read passes the replies of some quorums to then, and nil if it fails.
func (q *timedRequest) read(v *view, quorums []quorum, then func(timedReplies)) {
	serve := func(s *process) (timedReply, bool) {
		return timedReply{record: s.stored(q.key), now: q.clock(s)}, !s.refuses(q.key)
	}
	witnessed(q.p, v, q.limit, quorums, serve, func(replies map[replica]timedReply) {
		if q.chance(q.stall) {
			q.p.later(q.long(), func() { then(replies) })
		} else {
			then(replies)
		}
	})
}

// amend sends an amendment in one view, and passes the replies of a quorum to then, or nil.
func (q *timedRequest) amend(v *view, a record.Amendment, cells record.Record, then func(timedReplies)) {
	data := a.Encode(cells)
	serve := func(s *process) (timedReply, bool) {
		if q.chance(q.dropMerge) || s.refuses(q.key) {
			return timedReply{}, false
		}
		r, now := s.load(s.d.records[q.key], nil), q.clock(s)
		before := slices.Clone(r)
		if q.bug == raiseExpired {
			now = 0
		}
		if a == record.Lapse && q.bug == blindLapse {
			r.Remove(cells.Covers, v.number)
		}
		complete, err := r.Amend(data, now)
		if err != nil {
			panic(err)
		}
		if string(r.Encode()) != string(s.d.records[q.key]) && !s.store(q.key, r) {
			return timedReply{}, false
		}
		for _, c := range cells {
			if a == record.Lapse && before.ValueOf(c.Dot) != nil && r.ValueOf(c.Dot) == nil {
				q.noteLapse(c)
			}
		}
		return timedReply{complete: complete, now: q.clock(s)}, true
	}
	witnessed(q.p, v, q.limit, q.p.quorums(v, q.key), serve, func(replies map[replica]timedReply) { then(replies) })
}

// noteLapse records that a replica has deleted a value because of the deadline in c.
func (q *timedRequest) noteLapse(c record.Cell) {
	q.sum.lapsed++
	q.lapsed[c.Dot] = min(c.Deadline, cmp.Or(q.lapsed[c.Dot], c.Deadline))
	if c.Deadline > q.trueTime() && q.losses[q.key] == nil {
		q.fail("rule 18, value deleted before its deadline: %v", q.values[c.Dot])
	}
	q.checkPromise(c.Dot)
}

func (q *timedRequest) checkPromise(d record.Dot) {
	if at := q.lapsed[d]; at != 0 && at < q.promised[d] && q.losses[q.key] == nil {
		q.fail("rule 21, value deleted at %d although it was extended to %d: %v", at, q.promised[d], q.values[d])
	}
}

// noteExpiry tells the checker of a deletion of some expired values, and returns that.
func (q *timedRequest) noteExpiry(cells record.Record) *write {
	x := &write{id: len(q.writes), key: q.key, deletes: true}
	for _, c := range cells {
		x.names = append(x.names, q.values[c.Dot])
	}
	q.noteSent(x, record.Dot{})
	return x
}

// settle passes a record to then that a quorum has, and that has no expired value. It never calls then if it fails.
func (q *timedRequest) settle(then func(*view, record.Record)) {
	v, again := q.p.view, func() { q.p.later(1, func() { q.settle(then) }) }
	if q.now >= q.limit || v.number == 0 {
		return
	}
	quorums := q.p.quorums(v, q.key)
	if q.chance(.2) { // as if the clocks of a quorum had not decided
		quorums = q.everyReplica(v)
	}
	q.read(v, quorums, func(replies timedReplies) {
		r := replies.merged()
		merged := r.Encode()
		repaired := func(ok bool) {
			if ok {
				q.expire(v, r, replies, again, then)
			} else {
				again()
			}
		}
		if replies == nil || q.quorumOf(v, replies, func(reply timedReply) bool { return string(reply.record) == string(merged) }) {
			repaired(replies != nil)
			return
		}
		q.p.send(v, q.key, q.limit, merged, nil, repaired)
	})
}

// expire deletes the values of r that have expired by the clocks of a quorum of the replies.
func (q *timedRequest) expire(v *view, r record.Record, replies timedReplies, again func(), then func(*view, record.Record)) {
	var now uint64
	for _, reply := range replies {
		if q.bug == anyClock || q.quorumOf(v, replies, func(other timedReply) bool { return other.now >= reply.now }) {
			now = max(now, reply.now)
		}
		if _, replied := replies[replica{q.p.self, q.p.d.id}]; q.bug == otherClocks && !replied {
			now = max(now, min(reply.now, q.clock(q.p))) // one of two clocks is right, so the deadline has passed
		}
	}
	expired := r.Expired(now)
	if len(expired) == 0 {
		then(v, r)
		return
	}

	for i := range expired {
		expired[i].Stamp = v.number
	}
	deletion := q.noteExpiry(expired)
	done := func() {
		q.noteVisible(deletion)
		r.Expire(now, v.number)
		then(v, r)
	}
	if q.bug == noDeletion {
		done()
		return
	}
	q.amend(v, record.Lapse, expired, func(acks timedReplies) {
		if q.quorumOf(v, acks, func(ack timedReply) bool { return ack.complete }) {
			done()
		} else {
			again()
		}
	})
}

func (q *timedRequest) get(then func(record.Record)) {
	q.settle(func(v *view, r record.Record) {
		result := q.p.versionOf(r)
		q.log("n%d: Get(%d) = %v in view %d", q.p.self, q.key, result.writes, v.number)
		q.checkGet(q.key, q.began, result)
		for _, x := range result.writes {
			if at := q.omitted[x]; at != 0 && at < q.began && q.losses[q.key] == nil {
				q.fail("rule 18, value returned after a listing had omitted it: %v", x)
			}
		}
		then(r)
	})
}

// put replaces the values of seen with one that has a deadline.
func (q *timedRequest) put(seen record.Record, deadline uint64) {
	p, v, actors := q.p, q.p.view, q.p.actors
	dot := actors.Reserve(strconv.Itoa(q.key))
	release := func() { actors.Release(strconv.Itoa(q.key), dot) }
	p.read(v, q.key, q.limit, func(r record.Record, replies map[replica][]byte) {
		named := p.versionOf(seen)
		r.Remove(named.dots.Covers, v.number)
		if values, _ := r.Size(); replies == nil || values >= maxSiblings {
			release()
			return
		}
		x := &write{id: len(q.writes), key: q.key, names: named.writes}
		added := r.Put(record.Cell{Dot: dot, Stamp: v.number, Value: []byte(strconv.Itoa(x.id)), Deadline: deadline})
		q.log("n%d: %v of key %d until %d names %v", p.self, x, q.key, deadline, x.names)
		q.noteSent(x, added.Dot)
		q.values[added.Dot] = x
		p.resend(v, x, r, added, q.now+q.opDeadline, release)
	})
}

// list omits a key without a deletion, if its values have expired on all replicas.
func (q *timedRequest) list() {
	v := q.p.view
	quorums := q.everyReplica(v)
	if q.bug == listByQuorum {
		quorums = q.p.quorums(v, q.key)
	}
	q.read(v, quorums, func(replies timedReplies) {
		for _, reply := range replies {
			if summary, _ := record.Summarize(reply.record); summary.LastDeadline > reply.now {
				return
			}
		}
		if q.losses[q.key] != nil {
			return
		}

		// A later Get can still return a value by a clock that is behind, if a handoff has brought that clock
		// into its quorum.
		for _, c := range replies.merged() {
			visible := c.Value != nil && q.values[c.Dot].visible != 0 && q.values[c.Dot].visible < q.began
			if visible && q.skews == [nodes]int{} {
				q.log("n%d: a listing omits %v", q.p.self, q.values[c.Dot])
				q.noteLapse(c)
				q.omitted[q.values[c.Dot]] = cmp.Or(q.omitted[q.values[c.Dot]], q.step)
			}
		}
	})
}

// extend starts with a plain read, and settles the key only after a failure.
func (q *timedRequest) extend(deadline uint64) {
	v := q.p.view
	if v.number == 0 {
		return
	}
	q.read(v, q.p.quorums(v, q.key), func(replies timedReplies) {
		if r := replies.merged(); len(r.Values()) > 0 {
			q.raise(v, r, deadline)
		}
	})
}

func (q *timedRequest) raise(v *view, r record.Record, deadline uint64) {
	if q.bug == noConfirmation {
		for i := range r {
			r[i].Confirmed = 0
		}
	}
	cells, before := r.Raised(deadline, v.number)
	q.amend(v, record.Raise, cells, func(acks timedReplies) {
		inTime := func(ack timedReply) bool {
			return ack.complete && (before == 0 || ack.now < before || q.bug == lateRaise)
		}
		if !q.quorumOf(v, acks, inTime) {
			q.reconcile(deadline)
			return
		}
		q.promise(cells, deadline)
		if before != 0 {
			q.amend(q.p.view, record.Confirm, cells, func(timedReplies) {})
		}
	})
}

func (q *timedRequest) promise(cells record.Record, deadline uint64) {
	q.sum.extended++
	for _, c := range cells {
		q.log("n%d: %v is extended to %d", q.p.self, q.values[c.Dot], deadline)
		q.promised[c.Dot] = max(q.promised[c.Dot], deadline)
		q.checkPromise(c.Dot)
	}
}

// reconcile confirms the deadlines that all replicas have, and then repeats the extension.
func (q *timedRequest) reconcile(deadline uint64) {
	again := func(bool) {
		q.settle(func(v *view, r record.Record) {
			if cells, before := r.Raised(deadline, v.number); before != 0 {
				q.raise(v, r, deadline)
			} else if len(cells) > 0 {
				q.promise(cells, deadline)
			}
		})
	}

	v := q.p.view
	quorums := q.everyReplica(v)
	if q.bug == commonByQuorum {
		quorums = q.p.quorums(v, q.key)
	}
	q.read(v, quorums, func(replies timedReplies) {
		if replies == nil {
			again(false)
			return
		}
		var replicas []record.Record
		for from, reply := range replies {
			replicas = append(replicas, timedReplies{from: reply}.merged())
		}
		r := replies.merged()
		if rule.AllCopiesInView(v.number, v.synced) || q.bug == commonAfterMove {
			r.ConfirmCommon(replicas, v.number)
		}
		q.sum.reconciled++
		q.p.send(v, q.key, q.limit, r.Encode(), nil, again)
	})
}
