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
)

// This file counts the runs of handlers. A commit is exact, but a user sees every run, because that sends
// the mail or calls the provider.

// A rerunCause is a reason that the manual gives for a second run of a message or an alarm.
type rerunCause string

const (
	causeError    rerunCause = "error"    // the handler has returned one
	causeFault    rerunCause = "fault"    // a crash, an outage, a hung handler or a failed commit
	causeMove     rerunCause = "move"     // an update of a key that has just moved
	causeNewcomer rerunCause = "newcomer" // a lone replica has not yet noticed a separated one
	causeRepair   rerunCause = "repair"   // a retry or a drop of a running message
	causeRestore  rerunCause = "restore"  // of a backup
	causeDrop     rerunCause = "drop"     // of a running message, whose request ID another message then uses
)

// loadTime bounds the time from the load of a state until its handler starts.
const loadTime = 100 * time.Millisecond

// A runLedger records the runs and the writes of each entity, and finds the cause of every repeated run.
// It is safe for concurrent use.
type runLedger struct {
	began time.Time

	// separated reports that the hosts cannot reach each other. No key moves then, so no update is a cause.
	separated bool

	// noOperator reports that a write without a run is no update, but the one that precedes a separated job.
	noOperator bool

	mu      sync.Mutex
	keys    map[entityName]*keyHistory
	periods []*excusedPeriod
}

type entityName struct{ kind, key string }

// A keyHistory holds the runs and the writes of one entity, in the order of their beginnings.
type keyHistory struct {
	runs    []*handlerRun
	writes  []keyWrite
	repairs []keyRepair
}

// A keyRepair is an operator's retry or drop of one of the entity's messages.
type keyRepair struct{ began, ended time.Time }

type handlerRun struct {
	host         string
	id           string // Tx.ID of a message or an alarm, and empty for a call
	began, ended time.Time
	failed       bool // by itself, and not because the host has ended its context
}

type keyWrite struct {
	host string
	at   time.Time
	err  error
}

// An excusedPeriod is a time in which runs may be lost.
type excusedPeriod struct {
	cause        rerunCause
	only         *keyHistory // nil for all entities
	began, ended time.Time   // ended is zero while the period lasts
}

func newRunLedger() *runLedger {
	return &runLedger{began: time.Now(), keys: make(map[entityName]*keyHistory)}
}

// counted is like [entity.Handle], and records the runs of fn in l.
func counted[S, Req, Rep any](l *runLedger, m entity.Method[Req, Rep], fn func(context.Context, *entity.Tx[S], Req) (Rep, error)) entity.Handler[S] {
	return entity.Handle(m, func(ctx context.Context, tx *entity.Tx[S], req Req) (Rep, error) {
		run := &handlerRun{host: tx.Node().ID()}
		if tx.Queued() {
			run.id = tx.ID()
		}
		l.begin(entityName{m.Kind, tx.Key()}, run)
		reply, err := fn(ctx, tx, req)
		l.end(ctx, run, err)
		return reply, err
	})
}

// countedAlarm is like [entity.Alarm], and records the runs of fn in l.
func countedAlarm[S any](l *runLedger, kind string, when func(*S) time.Time, fn func(context.Context, *entity.Tx[S]) error) entity.Handler[S] {
	return entity.Alarm(when, func(ctx context.Context, tx *entity.Tx[S]) error {
		run := &handlerRun{host: tx.Node().ID(), id: tx.ID()}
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
		l.keys[name] = new(keyHistory)
	}
	return l.keys[name]
}

// watch records the writes through the link of a host. The host's ID need not be known before its first write.
func (l *runLedger) watch(link *faultyStore, host func() string) {
	link.around(func(_ context.Context, op storeOp, run func() error) error {
		err := run()
		isWrite := op.name == opCommit || op.name == opSwap
		if isWrite && op.kinds[0] != ownKind {
			l.mu.Lock()
			defer l.mu.Unlock()
			h := l.historyLocked(entityName{op.kinds[0], op.key})
			h.writes = append(h.writes, keyWrite{host(), time.Now(), err})
		}
		return err
	})
}

// excuse begins a period in which any run may be lost. It returns a function that ends the period after a delay.
func (l *runLedger) excuse(cause rerunCause) (endAfter func(time.Duration)) {
	return l.excuseOnly(cause, entityName{})
}

// excuseOnly is like excuse for the runs of one entity.
func (l *runLedger) excuseOnly(cause rerunCause, name entityName) (endAfter func(time.Duration)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := &excusedPeriod{cause: cause, began: time.Now()}
	if name != (entityName{}) {
		p.only = l.historyLocked(name)
	}
	l.periods = append(l.periods, p)
	return func(d time.Duration) {
		l.mu.Lock()
		defer l.mu.Unlock()
		p.ended = time.Now().Add(d)
	}
}

// noteRepair records a retry or a drop that began at the given time, and has just returned.
func (l *runLedger) noteRepair(name entityName, began time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.historyLocked(name)
	h.repairs = append(h.repairs, keyRepair{began, time.Now()})
}

// check fails the test for each repeated run without a cause. It adds the number of messages and alarms to
// counts, and the number of repeated runs for each cause.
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
			lost := latest[run.id]
			latest[run.id] = run
			if lost == nil {
				counts["first-runs"]++
				continue
			}
			if cause := l.causeLocked(h, lost, run); cause != "" {
				counts["reruns-by-"+string(cause)]++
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
func (l *runLedger) causeLocked(h *keyHistory, lost, again *handlerRun) rerunCause {
	if lost.failed {
		return causeError
	}
	for _, p := range slices.Backward(l.periods) {
		overlaps := !p.began.After(again.began) && (p.ended.IsZero() || !p.ended.Before(lost.began))
		if overlaps && (p.only == nil || p.only == h) {
			return p.cause
		}
	}
	for i, w := range h.writes {
		overtakes := w.err == nil && w.host != lost.host && w.at.After(lost.began.Add(-loadTime)) && !w.at.After(again.began)
		if overtakes && !l.separated && l.isUpdate(h, i) {
			return causeMove
		}
	}
	if h.lostToRepair(lost) {
		return causeRepair
	}
	return ""
}

// lostToRepair reports whether a repair has met an uncommitted job, which is lost itself or overlaps it. A retry
// ends that job's hold. A drop fails its commit, and with it the runs that build on its state.
func (h *keyHistory) lostToRepair(lost *handlerRun) bool {
	for _, r := range h.runs {
		met := func(repair keyRepair) bool { return r.uncommittedDuring(repair.began, repair.ended) }
		if r.id != "" && r.uncommittedDuring(lost.began, lost.ended.Add(loadTime)) && slices.ContainsFunc(h.repairs, met) {
			return true
		}
	}
	return false
}

// uncommittedDuring reports whether r was running, or may have awaited its commit, at any time in a period.
func (r *handlerRun) uncommittedDuring(from, to time.Time) bool {
	return !r.began.After(to) && r.ended.Add(loadTime).After(from)
}

// isUpdate reports whether the ith write commits anything but messages and alarms. A write without any run
// is that of an operator, or of a repeated call.
func (l *runLedger) isUpdate(h *keyHistory, i int) bool {
	w := h.writes[i]
	var since time.Time // a run that ends during the host's previous write is committed by this one
	for _, earlier := range h.writes[:i] {
		switch {
		case earlier.host != w.host:
		case errors.Is(earlier.err, entity.ErrConflict): // that has discarded all uncommitted runs
			since = earlier.at.Add(time.Nanosecond)
		case w.at.Sub(earlier.at) > loadTime: // a run that was waiting would have been committed sooner
			since = earlier.at.Add(time.Nanosecond)
		default:
			since = earlier.at.Add(-loadTime)
		}
	}
	deliveries := 0
	for _, run := range h.runs {
		if run.host != w.host || run.ended.Before(since) || run.ended.IsZero() || run.ended.After(w.at) {
			continue
		}
		if run.id == "" {
			return true
		}
		deliveries++
	}
	return deliveries == 0 && !l.noOperator
}

// timeline describes the events of an entity around two runs.
func (l *runLedger) timeline(h *keyHistory, lost, again *handlerRun) string {
	const maxEvents = 40
	type event struct {
		at   time.Time
		text string
	}
	var events []event
	for _, run := range h.runs {
		what := run.id
		if what == "" {
			what = "a call"
		}
		if run == lost || run == again {
			what += " (*)"
		}
		events = append(events, event{run.began, fmt.Sprintf("%s runs %s until %v", run.host, what, run.ended.Sub(l.began))})
	}
	for _, w := range h.writes {
		events = append(events, event{w.at, fmt.Sprintf("%s has written, with error %v", w.host, w.err)})
	}
	slices.SortStableFunc(events, func(a, b event) int { return a.at.Compare(b.at) })
	first := slices.IndexFunc(events, func(e event) bool { return !e.at.Before(lost.began) })
	events = events[max(first-maxEvents/4, 0):]
	var text strings.Builder
	for _, e := range events[:min(len(events), maxEvents)] {
		if e.at.After(again.began) {
			break
		}
		fmt.Fprintf(&text, "%v: %s\n", e.at.Sub(l.began), e.text)
	}
	return text.String()
}
