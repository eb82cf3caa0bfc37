package lifecycle_test

// This file defines timers.txt: the work of a server's timers, by the stop that meets it. A stop waits for such
// work, so these programs show whether the timers can keep a stopping server alive.

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A timerProgram begins some work, and returns when the stop is to begin.
type timerProgram struct {
	name  string
	begin func(x *subject)
}

func timerPrograms() (programs []timerProgram) {
	add := func(begin func(*subject), format string, args ...any) {
		programs = append(programs, timerProgram{fmt.Sprintf(format, args...), begin})
	}

	for _, d := range []time.Duration{101 * ms, 1201 * ms, forever} {
		add(func(x *subject) { x.everySecond(x.countedJob(d)) }, "function of %v", d)
		add(func(x *subject) {
			x.everySecond(x.countedJob(d))
			x.count(x.cast(background, "async", x.job(3001*ms)))
		}, "function of %v, beside a cast of 3s", d)
		add(func(x *subject) {
			x.everySecond(x.countedJob(d))
			x.count(x.cast(background, "do", x.job(1103*ms)))
			elapse(1001 * ms)
		}, "function of %v, whose tick is queued", d)

		for _, event := range []string{"do", "async"} {
			add(func(x *subject) {
				x.everySecond(func(ctx context.Context) {
					elapse(601 * ms)
					x.count(x.cast(ctx, event, x.job(min(d, 30*sec))))
				})
			}, "report by a cast, %s for %v", event, min(d, 30*sec))
		}
		add(func(x *subject) {
			x.everySecond(func(ctx context.Context) {
				elapse(601 * ms)
				_ = x.call(ctx, "async", x.countedJob(d))
			})
		}, "report by a call, async for %v", d)
	}

	for _, age := range []time.Duration{sec, time.Minute} {
		for _, interval := range []time.Duration{forever, 211 * ms, 53 * ms} {
			add(func(x *subject) {
				x.timer("async", x.subscription(interval))
				elapse(age)
			}, "subscription of age %v, 107ms of work each %v", age, interval)
		}
	}
	add(func(x *subject) {
		x.count(x.cast(background, "do", x.job(103*ms)))
		x.timer("async", x.subscription(forever))
		elapse(ms)
	}, "subscription whose tick is queued")
	return programs
}

// everySecond runs f in an Async function each second, and returns halfway between two ticks.
func (x *subject) everySecond(f task) {
	x.first.Every(skewed(sec), "async", x.message(f))
	elapse(10500 * ms)
}

// countedJob is like job, and counts as accepted when it begins.
func (x *subject) countedJob(d time.Duration) task {
	return func(ctx context.Context) {
		x.count(nil)
		x.job(d)(ctx)
	}
}

// subscription returns a task that casts a job to its server at the given interval, until the server ends.
func (x *subject) subscription(interval time.Duration) task {
	return func(ctx context.Context) {
		for sleep(ctx, interval) {
			x.count(x.cast(ctx, "do", x.job(107*ms)))
		}
	}
}

func TestTimersTable(t *testing.T) {
	tb := &table{
		file:    "timers.txt",
		names:   []string{"work", "operation"},
		results: []string{"time", "error", "finished", "lost", "refused", "logged", "OnStop"},
	}
	for _, program := range timerPrograms() {
		for _, limit := range []time.Duration{3 * sec, 2 * time.Minute} {
			tb.add(func(t *testing.T) []any { return playTimers(t, program, limit) }, program.name, fmt.Sprint("stop in ", limit))
		}
	}
	tb.check(t)
}

func playTimers(t *testing.T, program timerProgram, limit time.Duration) []any {
	x := newSubject(t, "room", func(*genserver.Server) {})
	x.top = x.start(x.kernel, x.name, x.init)
	x.onStop(func() { elapse(ms) }) // so that it does not race with the return of a stop that kills the server
	program.begin(x)

	began := time.Now()
	err := x.stopWithin(limit)
	took, cleaned := time.Since(began), x.cleaned.Load()

	elapse(time.Minute)
	finished := x.finished.Load()
	return []any{took, errorName(err), finished, x.accepted.Load() - finished, x.refused.Load(), x.log.warned.Load(), cleaned}
}
