package entitytest

import (
	"context"
	"fmt"
	"math"
	"slices"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

const (
	// idleMargin is the part of [Env.idleTimeout] that does not depend on the kinds. A delivery can take
	// 5 minutes to find no host.
	idleMargin = 9 * time.Minute

	// maxStep is the longest sleep between two checks for idleness.
	maxStep = 100 * time.Millisecond

	// minSkip is the shortest idle time for which restarting the hosts costs less than running them.
	minSkip = 20 * time.Second

	// skipMargin is how long the hosts run before and after a skip. Before it, a watch has time to
	// reach its entity again. After it, the hosts have time to find the next alarm.
	skipMargin = 100 * time.Millisecond

	// These values are the same for a cluster, whose nodes need time to find each other again.
	minClusterSkip    = 10 * time.Minute
	clusterSkipMargin = time.Minute
)

// RunUntilIdle returns when every message has been delivered, and every alarm that is due has run.
// The clock advances only as far as the deliveries need, as when a handler sleeps. If they need 9 minutes
// more than the longest Kind.Timeout, or its default of a minute, the test fails.
//
// It does not wait for a kind that the Env lacks, that is paused, or whose Kind.MaxRate spreads its backlog
// over more than that time. Nor does it wait for the delay of [entity.RetryAfter], or for the backoff of a
// failure that Config.AllowFailures permits. [Env.Advance] moves through all of these.
func (e *Env) RunUntilIdle() {
	e.t.Helper()
	work := e.awaitIdle(time.Now().Add(e.idleTimeout()))
	// A throttle can take longer than its estimate, because a key gets only its host's part of the rate. It
	// can also keep other kinds busy.
	if work != "" && len(e.throttled(time.Second)) == 0 {
		e.t.Fatalf("entitytest: not idle after %v: %s", e.idleTimeout(), work)
	}
}

// idleTimeout limits the wait for deliveries, on the fake clock.
func (e *Env) idleTimeout() time.Duration {
	longest := time.Minute
	for _, program := range e.programs {
		longest = max(longest, program.Timeout)
	}
	return idleMargin + longest
}

// Advance moves the clock forward by d, runs each alarm and delayed message at its time, and then runs until
// idle. If the clock is between two microseconds, as it is after a call in a cluster, Advance stops at a whole one.
//
// Its cost depends on the number of alarms and not on d, because it stops the hosts between alarms.
// Calls from other goroutines find no host meanwhile. In a cluster it restarts the running nodes
// instead, if nothing is due for 10 minutes.
//
// The hosts keep running while an entity is watched, or one with Kind.Init is active. That costs as
// much as [time.Sleep], which is seconds of CPU time for each day. So does a client of the cluster.
func (e *Env) Advance(d time.Duration) {
	e.t.Helper()
	if d < 0 {
		e.t.Fatalf("entitytest: cannot advance by the negative duration %v", d)
	}
	e.referee.beginStep()
	end := endOfAdvance(time.Now(), d)
	for time.Now().Before(end) {
		if time.Until(end) > e.idleTimeout() {
			e.RunUntilIdle()
		} else if e.awaitIdle(end) != "" {
			break
		}
		if len(e.throttled(0)) > 0 { // a restart of the hosts would reset their pace
			time.Sleep(min(minSkip, time.Until(end)))
			continue
		}
		next := end
		if due := e.nextDue(); !due.IsZero() && due.Before(end) {
			next = due
		}
		e.idleUntil(next)
	}
	e.RunUntilIdle()
}

// endOfAdvance returns the time at which an advance by d ends. A store rounds the time of an alarm up to a
// microsecond, so an alarm for now plus d needs the end to be rounded likewise.
func endOfAdvance(now time.Time, d time.Duration) time.Time {
	end := now.Add(d)
	if now.Nanosecond()%int(time.Microsecond) == 0 { // a test can stop a nanosecond before an alarm
		return end
	}
	return store.AlarmTimeOf(end).Time()
}

// AdvanceToAlarm advances the clock to [Env.NextAlarm], and runs until idle. It fails the test if no
// alarm is scheduled.
func (e *Env) AdvanceToAlarm() {
	e.t.Helper()
	at := e.NextAlarm()
	if at.IsZero() {
		e.t.Fatal("entitytest: no alarm is scheduled")
	}
	e.Advance(max(time.Until(at), 0))
}

// NextAlarm runs until idle, and returns the time of the earliest alarm of any entity, or the zero
// time if there is none. For an alarm that has failed, it is the time of the next attempt.
func (e *Env) NextAlarm() time.Time {
	e.t.Helper()
	e.RunUntilIdle()
	var next time.Time
	for kind, program := range e.programs {
		for _, row := range e.store.upcoming(kind, math.MaxInt) {
			// A deleted key has an alarm that only erases its receipts.
			state, _, _ := e.store.Load(context.Background(), kind, row.Key)
			if row.Alarm && program.AlarmOf(row.Key, string(state)) != 0 {
				next = earlier(next, row.Due)
				break
			}
		}
	}
	return next
}

// nextDue returns the time at which the next row of the queue is due, or the zero time. It omits paused kinds.
func (e *Env) nextDue() (next time.Time) {
	for kind := range e.programs {
		if e.paused(kind) {
			continue
		}
		for _, row := range e.store.upcoming(kind, 1) {
			next = earlier(next, row.Due)
		}
	}
	return next
}

// earlier returns the earlier of two times. The first may be zero, for none.
func earlier(t, u time.Time) time.Time {
	if t.IsZero() || u.Before(t) {
		return u
	}
	return t
}

// awaitIdle returns "" once the Env is idle, or describes the work that remains at the deadline.
func (e *Env) awaitIdle(deadline time.Time) (work string) {
	e.t.Helper()
	for step := time.Millisecond; ; step = min(2*step, maxStep) {
		synctest.Wait()
		e.referee.check()
		work = e.work()
		if work == "" || !time.Now().Before(deadline) {
			return work
		}
		time.Sleep(min(step, time.Until(deadline)))
	}
}

// work describes something that keeps the Env from being idle, or returns "".
func (e *Env) work() string {
	throttled := e.throttled(e.idleTimeout())
	if handler := e.referee.anyRunning(throttled); handler != "" {
		return handler + " is still running"
	}
	for kind := range e.programs {
		if throttled[kind] || e.paused(kind) {
			continue
		}
		rows, _ := e.store.Pending(context.Background(), kind, math.MaxInt) // fails only if its context is done
		for _, row := range rows {
			if work := e.workOf(row); work != "" {
				return work
			}
		}
		if key, ok := e.imminentAlarm(kind); ok {
			return describe(kind, "", key) + " has not been delivered"
		}
	}
	for _, h := range e.running() {
		if !throttled[h.Kind] && h.Delivering() {
			return fmt.Sprintf("a host of %s is still delivering", h.Kind)
		}
	}
	return ""
}

func (e *Env) paused(kind string) bool {
	return slices.ContainsFunc(e.running(), func(h host) bool { return h.Kind == kind && h.Paused() })
}

// throttled returns the kinds whose MaxRate delays the last of their waiting rows by more than d.
func (e *Env) throttled(d time.Duration) map[string]bool {
	kinds := make(map[string]bool)
	for kind, program := range e.programs {
		if program.MaxRate == 0 || e.paused(kind) {
			continue
		}
		rows, _ := e.store.Pending(context.Background(), kind, math.MaxInt) // fails only if its context is done
		rows = slices.DeleteFunc(rows, func(row entity.Message) bool { return e.workOf(row) == "" })
		interval := 1 / program.MaxRate
		served := min(e.referee.sinceDelivery(kind).Seconds(), interval) // of the first row's wait
		if float64(len(rows))*interval-served > d.Seconds() {
			kinds[kind] = true
		}
	}
	return kinds
}

// imminentAlarm returns a key whose alarm is due, although its row is not. If the clock is between two
// microseconds, the store rounds an alarm for now up to the next.
func (e *Env) imminentAlarm(kind string) (key string, ok bool) {
	now := time.Now()
	query := entity.QueueQuery{Kinds: []string{kind}, Within: time.Microsecond, Limit: math.MaxInt}
	rows, _, _ := e.store.Upcoming(context.Background(), query) // fails only if its context is done
	for _, row := range rows {
		if !row.Alarm || !row.Due.After(now) {
			continue
		}
		state, _, _ := e.store.Load(context.Background(), kind, row.Key)
		if e.programs[kind].AlarmDue(row.Key, state) {
			return row.Key, true
		}
	}
	return "", false
}

// workOf is like work for a message or a late alarm.
func (e *Env) workOf(row entity.Message) string {
	name := describe(row.Kind, row.Method, row.Key)
	err := e.referee.lastFailure(row.Kind, row.Method, row.Key)
	switch {
	case err == nil:
		return name + " has not been delivered"
	case e.referee.attempted(row) && row.Due.After(time.Now()) && e.referee.blames(err): // it is in its backoff
		return ""
	}
	return fmt.Sprintf("%s has not been delivered: %v", name, err)
}

// idleUntil moves the clock toward t, before which no row of the queue is due.
func (e *Env) idleUntil(t time.Time) {
	e.t.Helper()
	worthwhile, skip := minSkip, e.skipOnNode
	if e.cluster != nil {
		worthwhile, skip = minClusterSkip, e.skipOnCluster
	}
	if time.Until(t) < worthwhile {
		time.Sleep(time.Until(t))
		return
	}
	synctest.Sleep(skipMargin)
	attended := slices.ContainsFunc(e.running(), func(h host) bool { return h.Attended() })
	if attended || e.work() != "" {
		time.Sleep(minSkip - skipMargin)
		return
	}
	skip(earlier(e.nextDue(), t)) // another goroutine may have scheduled an alarm during the margin
}

// skipOnNode stops the hosts and suspends their node until shortly before t.
func (e *Env) skipOnNode(t time.Time) {
	e.t.Helper()
	restart := e.stopHosts()
	resume := e.gate.Suspend()
	time.Sleep(time.Until(t) - skipMargin)
	resume()
	restart()
}

// skipOnCluster stops the running nodes until shortly before t. Their links would not survive a
// suspension, and checking those is most of an idle node's work.
func (e *Env) skipOnCluster(t time.Time) {
	e.t.Helper()
	var ids []string
	for _, node := range e.cluster.Nodes() {
		ids = append(ids, node.ID())
	}
	unmute := e.referee.mute() // the test has not caused this outage
	defer unmute()
	e.cluster.Kill(ids...)
	time.Sleep(time.Until(t) - clusterSkipMargin)
	for _, id := range ids {
		e.cluster.Restart(id)
	}
	time.Sleep(time.Until(t) - skipMargin)
}
