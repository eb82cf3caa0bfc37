package entity_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/dedup"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// This file counts the runs of handlers. A commit is exact, but a user sees every run, because that sends
// the mail or calls the provider.

// A rerunCause is a reason that the manual gives for a second run of a call or a job. A job is a message
// or an alarm.
type rerunCause string

const (
	causeError    rerunCause = "error"    // the handler has returned one
	causeFault    rerunCause = "fault"    // a crash, an outage, a hung handler or a failed commit
	causeMove     rerunCause = "move"     // an update of a key that has just moved
	causeStall    rerunCause = "stall"    // of the link over which the previous owner of a key would learn of its move
	causeLate     rerunCause = "late"     // the previous owner of a key has not learned of its move within moveNotice
	causeNewcomer rerunCause = "newcomer" // a lone instance has not yet noticed a separated one
	causeOverlap  rerunCause = "overlap"  // a separated instance has written the key during a call
	causeRestore  rerunCause = "restore"  // of a backup
	causeDrop     rerunCause = "drop"     // of a running message, which fails its commit
)

// A runLedger records the runs and the writes of each entity, and finds the cause of every repeated run.
// It is safe for concurrent use.
type runLedger struct {
	began time.Time

	// separated reports that the hosts cannot reach each other. No key moves then, so no write may cost a job its run.
	separated bool

	// noOperator reports that a write without a run is no update, but the one that precedes a separated job.
	noOperator bool

	mu      sync.Mutex
	keys    map[entityName]*keyHistory
	periods []*excusedPeriod
	stalls  []linkStall
	views   map[string]ringViews // by kind
	dropped []string             // the IDs of the rows that an operator has tried to drop
}

type entityName struct{ kind, key string }

// A keyHistory holds the runs and the writes of one entity, in the order of their beginnings.
type keyHistory struct {
	runs   []*handlerRun
	writes []*keyWrite
	seen   map[string][]sighting // by host, oldest first
}

// A sighting is a version of a key that a host has read or written, in a statement that began at the given time.
type sighting struct {
	version uint64
	at      time.Time
}

type handlerRun struct {
	host        string
	id          string // Tx.ID, and empty for a handler of Init, which never runs twice
	job, alarm  bool
	client, seq uint64    // of its receipt, if it gets one
	called      time.Time // when its caller began, if that has used timeCall

	base         sighting // its host's latest when it began
	began, ended time.Time
	failed       bool // by itself, and not because the host has ended its context
	written      bool // a write has carried its receipt or its alarm
}

type keyWrite struct {
	host            string
	old, version    uint64
	consumes        []string
	hasJob, hasCall bool // the runs that it commits
	began, ended    time.Time
	err             error
}

// An excusedPeriod is a time in which runs may be lost.
type excusedPeriod struct {
	cause        rerunCause
	began, ended time.Time // ended is zero while the period lasts
}

// A linkStall is a time in which two nodes get no traffic from each other.
type linkStall struct {
	nodes        []string
	began, ended time.Time
}

// hidesMove reports whether the stall has kept a run's host from hearing the other host for longer than a
// key's new owner waits for the previous one.
func (s linkStall) hidesMove(run *handlerRun, other string) bool {
	between := slices.Contains(s.nodes, run.host) && slices.Contains(s.nodes, other)
	return between && run.began.Sub(s.began) >= moveNotice && !run.began.After(s.ended)
}

func newRunLedger() *runLedger {
	return &runLedger{began: time.Now(), keys: make(map[entityName]*keyHistory), views: make(map[string]ringViews)}
}

// timeCall returns the context for a call that begins now. Its trace carries that time to the handler.
func timeCall(ctx context.Context) context.Context {
	return genserver.WithTrace(ctx, map[string]string{"called": time.Now().Format(time.RFC3339Nano)})
}

// callTime returns the time that timeCall has recorded, or the zero time.
func callTime(ctx context.Context) time.Time {
	at, _ := time.Parse(time.RFC3339Nano, genserver.Trace(ctx)["called"])
	return at
}

type getMark struct{}

// markGet returns the context for a call of Kind.Get. The entity does not learn what that reads, so the ledger
// must not count it as a sighting.
func markGet(ctx context.Context) context.Context { return context.WithValue(ctx, getMark{}, true) }

// counted is like [entity.Handle], and records the runs of fn in l.
func counted[S, Req, Rep any](l *runLedger, m entity.Method[Req, Rep], fn func(context.Context, *entity.Tx[S], Req) (Rep, error)) entity.Handler[S] {
	return entity.Handle(m, func(ctx context.Context, tx *entity.Tx[S], req Req) (Rep, error) {
		run := &handlerRun{host: tx.Node().ID(), id: tx.ID(), job: tx.Queued()}
		run.client, run.seq = tx.Receipt()
		run.called = callTime(ctx)
		l.begin(entityName{m.Kind, tx.Key()}, run)
		reply, err := fn(ctx, tx, req)
		l.end(ctx, run, err)
		return reply, err
	})
}

// countedAlarm is like [entity.Alarm], and records the runs of fn in l.
func countedAlarm[S any](l *runLedger, kind string, when func(*S) time.Time, fn func(context.Context, *entity.Tx[S]) error) entity.Handler[S] {
	return entity.Alarm(when, func(ctx context.Context, tx *entity.Tx[S]) error {
		run := &handlerRun{host: tx.Node().ID(), id: tx.ID(), job: true, alarm: true}
		l.begin(entityName{kind, tx.Key()}, run)
		err := fn(ctx, tx)
		l.end(ctx, run, err)
		return err
	})
}

func (l *runLedger) begin(name entityName, run *handlerRun) {
	l.mu.Lock()
	defer l.mu.Unlock()
	run.began = time.Now()
	h := l.historyLocked(name)
	if seen := h.seen[run.host]; len(seen) > 0 {
		run.base = seen[len(seen)-1]
	}
	h.runs = append(h.runs, run)
}

func (l *runLedger) end(ctx context.Context, run *handlerRun, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	run.ended = time.Now()
	run.failed = err != nil && ctx.Err() == nil
}

func (l *runLedger) historyLocked(name entityName) *keyHistory {
	if l.keys[name] == nil {
		l.keys[name] = &keyHistory{seen: make(map[string][]sighting)}
	}
	return l.keys[name]
}

// watch records the reads and writes through the link of a host. The host's ID need not be known before the first.
func (l *runLedger) watch(link *faultyStore, host func() string) {
	started := time.Now()
	link.around(func(ctx context.Context, op storeOp, run func() error) error {
		isWrite := op.name == opCommit || op.name == opSwap
		isLoad := op.name == opFetch && ctx.Value(getMark{}) == nil
		if !isWrite && !isLoad || op.kinds[0] == ownKind {
			return run()
		}
		name, began := entityName{op.kinds[0], op.key}, time.Now()
		var w *keyWrite
		if isWrite {
			w = l.beginWrite(name, host(), started, op)
		}

		err := run()

		l.mu.Lock()
		defer l.mu.Unlock()
		h := l.historyLocked(name)
		if isWrite {
			w.ended, w.version, w.err = time.Now(), *op.version, err
			if w.hasJob || w.hasCall {
				h.correctBases(w.host, op.old)
			}
		}
		if err == nil {
			h.seen[host()] = append(h.seen[host()], sighting{*op.version, began})
		}
		return err
	})
}

// beginWrite records a write with its contents. The commit names its stored messages, and its metadata has the
// receipts of the other runs. An alarm starts only after its key's writes, so it belongs to the next one.
//
// The host's process began at the time started. Its predecessor may have run in memory mode, and left receipts
// that no write has carried.
func (l *runLedger) beginWrite(name entityName, host string, started time.Time, op storeOp) *keyWrite {
	c := op.commit
	w := &keyWrite{host: host, old: op.old, consumes: slices.Clone(c.Consume), hasJob: len(c.Consume) > 0, began: time.Now()}
	meta, _ := dedup.ParseMeta(c.Meta) // a host that cannot read it fails the schedule

	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.historyLocked(name)
	h.writes = append(h.writes, w)
	for _, run := range h.runs {
		ownRun := run.host == host && !run.began.Before(started)
		if run.written || run.failed || run.ended.IsZero() || !ownRun {
			continue
		}
		switch {
		case run.alarm:
			run.written = true
			w.hasJob = w.hasJob || c.SetAlarm
		case run.client != 0:
			_, run.written, _ = meta.Lookup(&protocol.Invocation{Client: run.client, Seq: run.seq})
			w.hasJob = w.hasJob || run.written && run.job
			w.hasCall = w.hasCall || run.written && !run.job
		}
	}
	return w
}

// correctBases records that the entity on a host has just tried to commit over a version, and so has seen no later one.
// Its host may have read one for another node's Kind.Get, whose mark does not cross the network.
func (h *keyHistory) correctBases(host string, version uint64) {
	seen := h.seen[host]
	last := len(seen) - 1
	for last >= 0 && seen[last].version > version {
		last--
	}
	if last < 0 || seen[last].version != version {
		return
	}

	for _, run := range h.runs {
		if run.host == host && slices.Contains(seen[last+1:], run.base) {
			run.base = seen[last]
		}
	}
	h.seen[host] = seen[:last+1]
}

// excuse begins a period in which any run may be lost. It returns a function that ends the period after a delay.
func (l *runLedger) excuse(cause rerunCause) (endAfter func(time.Duration)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := &excusedPeriod{cause: cause, began: time.Now()}
	l.periods = append(l.periods, p)
	return func(d time.Duration) {
		l.mu.Lock()
		defer l.mu.Unlock()
		p.ended = time.Now().Add(d)
	}
}

// noteStall records that the link between two nodes stalls for the next d.
func (l *runLedger) noteStall(a, b string, d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stalls = append(l.stalls, linkStall{[]string{a, b}, time.Now(), time.Now().Add(d)})
}

// noteDrop records that an operator is about to drop a row. Even a drop that fails can take effect.
func (l *runLedger) noteDrop(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dropped = append(l.dropped, id)
}

// runsOfCall counts the runs of the call with the given context from timeCall.
func (l *runLedger) runsOfCall(ctx context.Context, name entityName) (runs int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	called := callTime(ctx)
	for _, run := range l.historyLocked(name).runs {
		if run.called.Equal(called) {
			runs++
		}
	}
	return runs
}

// slowCallLost reports whether a slow call has lost a run to another call since the given time.
func (l *runLedger) slowCallLost(name entityName, since time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.historyLocked(name)
	for _, run := range h.runs {
		if run.job || run.ended.Before(since) || run.ended.Sub(run.began) < slowCall {
			continue
		}
		if winner := h.winnerOver(run, h.conflictOf(run)); winner != nil && winner.hasCall {
			return true
		}
	}
	return false
}

// jobTimeElsewhere returns how long hosts other than the given one have run jobs of an entity since the given time.
func (l *runLedger) jobTimeElsewhere(name entityName, host string, since time.Time) (total time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, run := range l.historyLocked(name).runs {
		ended := run.ended
		if ended.IsZero() {
			ended = time.Now()
		}
		if run.job && run.host != host && ended.After(since) {
			total += min(ended.Sub(run.began), ended.Sub(since))
		}
	}
	return total
}

// eventsSince describes the runs and the writes of an entity since the given time.
func (l *runLedger) eventsSince(name entityName, since time.Time) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.timeline(l.historyLocked(name), &handlerRun{began: since}, &handlerRun{began: time.Now()})
}

// check fails the test for each repeated run without a cause. It adds the numbers of jobs and of calls to
// counts, and the numbers of their repeated runs for each cause.
func (l *runLedger) check(t *testing.T, counts map[string]int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	const maxReports = 3
	unexplained := 0
	for name, h := range l.keys {
		latest := make(map[string]*handlerRun)
		for _, run := range h.runs {
			if run.id == "" {
				continue
			}
			prefix := "call-"
			if run.job {
				prefix = ""
			}
			lost := latest[run.id]
			latest[run.id] = run
			if lost == nil {
				counts[prefix+"first-runs"]++
				continue
			}
			if cause := l.causeLocked(name, lost, run); cause != "" {
				counts[prefix+"reruns-by-"+string(cause)]++
				continue
			}
			unexplained++
			if unexplained <= maxReports {
				t.Errorf("%s of %s/%s ran again without a cause:\n%s", run.id, name.kind, name.key, l.timeline(h, lost, run))
			}
		}
	}
	if unexplained > maxReports {
		t.Errorf("in all, %d runs were repeated without a cause", unexplained)
	}
}

// causeLocked returns the reason that the run lost had to be followed by the run again, or "".
func (l *runLedger) causeLocked(name entityName, lost, again *handlerRun) rerunCause {
	if lost.failed {
		return causeError
	}
	for _, p := range slices.Backward(l.periods) {
		overlaps := !p.began.After(again.began) && (p.ended.IsZero() || !p.ended.Before(lost.began))
		if overlaps {
			return p.cause
		}
	}

	h, views := l.keys[name], l.views[name.kind]
	conflict := h.conflictOf(lost)
	wasDropped := func(id string) bool { return slices.Contains(l.dropped, id) }
	if conflict != nil && slices.ContainsFunc(conflict.consumes, wasDropped) {
		return causeDrop
	}

	winner := h.winnerOver(lost, conflict)
	if winner == nil && !l.separated && !again.job && again.host != lost.host {
		// The second run can be the one that loses: a request ID is repeated at the key's new owner, which has
		// loaded the state just before the previous owner's commit.
		if w := h.winnerOver(again, h.conflictOf(again)); w != nil && w.host == lost.host && w.hasCall {
			winner = w
		}
	}
	switch {
	case winner == nil && h.conflictOf(again) != nil && views.lostToLateJob(name.key, h, lost, again.host):
		return causeLate // the second run is the one that has lost
	case winner == nil:
		return ""
	case l.separated:
		if !lost.job && h.overlapped(lost, winner) {
			return causeOverlap
		}
	case !lost.job:
		return causeMove
	case !winner.hasJob && (winner.hasCall || !l.noOperator): // holds must keep two jobs apart
		return causeMove
	case slices.ContainsFunc(l.stalls, func(s linkStall) bool { return s.hidesMove(lost, winner.host) }):
		return causeStall
	case views.lostToLateJob(name.key, h, lost, winner.host):
		return causeLate
	}
	return ""
}

// conflictOf returns the write whose conflict has discarded a run, or nil. That is either the run's own commit,
// or one on whose state it has built.
func (h *keyHistory) conflictOf(run *handlerRun) *keyWrite {
	for _, w := range h.writes {
		switch {
		case w.host != run.host || w.ended.Before(run.began):
		case errors.Is(w.err, entity.ErrConflict) && w.old >= run.base.version:
			return w
		case w.began.After(run.ended):
			return nil
		}
	}
	return nil
}

// winnerOver returns the write of another host that has replaced the version on which a lost run was based, or
// nil. The conflict is nil if the run was discarded without a write, as when a view has found its state stale.
func (h *keyHistory) winnerOver(lost *handlerRun, conflict *keyWrite) *keyWrite {
	for _, w := range h.writes {
		switch {
		case w.host == lost.host || w.version <= w.old || w.ended.Before(lost.base.at):
		case conflict != nil && w.old == conflict.old && !w.began.After(conflict.ended):
			return w
		case conflict == nil && w.old >= lost.base.version && !w.began.After(lost.ended):
			return w
		}
	}
	return nil
}

// overlapped reports whether a lost call was concurrent with the winner, or with a run or a write on which it
// has built.
func (h *keyHistory) overlapped(lost *handlerRun, winner *keyWrite) bool {
	earlier := h.runs[:slices.Index(h.runs, lost)]
	behindRun := slices.ContainsFunc(earlier, func(r *handlerRun) bool {
		return r.host == lost.host && !r.ended.Before(lost.called)
	})
	behindWrite := slices.ContainsFunc(h.writes, func(w *keyWrite) bool {
		return w.host == lost.host && w.began.Before(lost.ended) && !w.ended.Before(lost.called)
	})
	return behindRun || behindWrite || !winner.ended.Before(lost.called)
}

// timeline describes the events of an entity around two runs.
func (l *runLedger) timeline(h *keyHistory, lost, again *handlerRun) string {
	const maxEvents = 80
	type event struct {
		at   time.Time
		text string
	}
	var events []event
	for _, run := range h.runs {
		what := "the call " + run.id
		if run.job {
			what = "the job " + run.id
		}
		if run == lost || run == again {
			what += " (*)"
		}
		events = append(events, event{run.began, fmt.Sprintf("%s runs %s on version %d until %v", run.host, what, run.base.version, run.ended.Sub(l.began))})
	}
	for _, w := range h.writes {
		text := fmt.Sprintf("%s writes over version %d until %v (job %t, call %t), with error %v", w.host, w.old, w.ended.Sub(l.began), w.hasJob, w.hasCall, w.err)
		events = append(events, event{w.began, text})
	}
	slices.SortStableFunc(events, func(a, b event) int { return a.at.Compare(b.at) })
	first := slices.IndexFunc(events, func(e event) bool { return !e.at.Before(lost.began) })
	events = events[max(first-maxEvents/8, 0):]
	var text strings.Builder
	for _, e := range events[:min(len(events), maxEvents)] {
		if e.at.After(again.began) {
			break
		}
		fmt.Fprintf(&text, "%v: %s\n", e.at.Sub(l.began), e.text)
	}
	return text.String()
}
