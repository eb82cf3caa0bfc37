package overload

import (
	"context"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/report"
)

// This file has the benchmarks whose load is not a constant rate of calls to a healthy service.

// single returns a benchmark with one row, whose value measure takes from each contender.
func (b bench) single(name, unit, note string, goal report.Target, d design, measure func(*deployment) (float64, error)) report.Work {
	run := func() ([]report.Row, error) {
		values, err := runAll(both(d), measure)
		if err != nil {
			return nil, err
		}
		row := newRow(name, unit, values[0], values[1])
		row.Note = note
		b.check(&row, goal)
		return []report.Row{row}, nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{goal.String()}}
}

// recovery measures how long requests keep failing after an overload, if their callers retry at once.
func (b bench) recovery() report.Work {
	const name, attempts = "last failure after the load falls to 0.8x", 3
	overload, calm := 5*b.deadline, 15*b.deadline
	goal := report.MaxValue(1.5, "s")

	measure := func(s *deployment) (float64, error) {
		request := func() (err error) {
			for range attempts {
				if err = s.callFirst(); err == nil {
					break
				}
			}
			return err
		}
		var last time.Duration
		for _, o := range offer(1, request, phase{3 * s.capacity(), overload}, phase{0.8 * s.capacity(), calm}).where(outcome.failed) {
			last = max(last, o.began-overload)
		}
		return last.Seconds(), nil
	}

	run := func() ([]report.Row, error) {
		last, err := runAll(append(both(b.plain()), trial{Ours, withShortMailbox(b.plain())}), measure)
		if err != nil {
			return nil, err
		}
		usual := newRow(name, "s", last[0], last[1])
		usual.Note = fmt.Sprintf("the load is 3x for %v, and each request has %d attempts; the time is that at which the last failed request began, "+
			"and the run ends after %v", overload, attempts, calm)
		short := newRow(name+", with a short mailbox", "s", last[2], last[1])
		b.check(&short, goal)
		return []report.Row{usual, short}, nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{"with a short mailbox: " + goal.String()}}
}

// burst counts the failures of simultaneous calls that fit their deadline, shortly after an overload.
func (b bench) burst() report.Work {
	const note = "the calls start at once and need 90% of their deadline, one deadline after an overload has ended"
	return b.single("failures in a burst that fits", "", note, report.MaxValue(0, ""), b.plain(), func(s *deployment) (float64, error) {
		offer(1, s.callFirst, phase{3 * s.capacity(), 3 * s.deadline})
		time.Sleep(s.deadline)

		var failures atomic.Int64
		var calls sync.WaitGroup
		for range int(0.9 * s.capacity() * s.deadline.Seconds()) {
			calls.Go(func() {
				if s.callFirst() != nil {
					failures.Add(1)
				}
			})
		}
		calls.Wait()
		return float64(failures.Load()), nil
	})
}

// stall counts the early refusals from the queue that one slow call leaves.
func (b bench) stall() report.Work {
	const note = "one call takes two deadlines, at a load of 0.5x"
	return b.single("refusals within half of the deadline, after one stall", "", note, report.MaxValue(0, ""), b.plain(), func(s *deployment) (float64, error) {
		go s.call(request{Stall: 2 * s.deadline})
		return offer(1, s.callFirst, phase{0.5 * s.capacity(), 6 * s.deadline}).earlyRefusals(s.deadline), nil
	})
}

// slowMember measures how much a slow worker harms the calls to a healthy one behind the same first stage.
func (b bench) slowMember() report.Work {
	const name = "answered calls of a healthy member beside a slow one"
	const latency = "their median latency, "
	goal := report.MinRate(95, "%")
	run := func() ([]report.Row, error) {
		guide := b.withSlowMember("a bound for each member", stage{Kind: front, MaxAsync: 256, PerMember: 32})
		shared := b.withSlowMember("one shared bound", stage{Kind: front, MaxAsync: 32})
		healthy, err := runAll(append(both(guide), trial{Ours, shared}), func(s *deployment) (outcomes, error) {
			load := phase{0.5 * s.capacity(), 12 * s.deadline}
			var slow sync.WaitGroup
			defer slow.Wait()
			slow.Go(func() { offer(2, func() error { return s.call(request{Worker: 1}) }, load) })

			return offer(1, s.callFirst, load).where(func(o outcome) bool { return o.began >= 4*s.deadline }), nil
		})
		if err != nil {
			return nil, err
		}

		ours, grpc, oursShared := healthy[0], healthy[1], healthy[2]
		percent := func(all outcomes) float64 { return 100 * all.count(outcome.answered) / float64(len(all)) }
		answered := newRow(name+", "+guide.name, "%", percent(ours), percent(grpc))
		b.check(&answered, goal)

		return []report.Row{
			answered,
			newRow(latency+guide.name, "ms", ours.medianLatency(), grpc.medianLatency()),
			newRow(latency+shared.name, "ms", oursShared.medianLatency(), grpc.medianLatency()),
		}, nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{goal.String()}}
}

// A footprint holds a worker's megabytes of heap and stacks during a flood of casts.
type footprint struct {
	early, late float64
	accepted    int // the casts
}

// casts measures the memory of an Async worker that is offered casts at ten times its capacity.
func (b bench) casts() report.Work {
	// The mailbox and the link's window are full after about a third of the time.
	early, late := 50*b.deadline, 100*b.deadline
	goal := report.MaxValue(1, "MB")

	flood := func(s *deployment) (f footprint, err error) {
		ctx, cancel := context.WithTimeout(context.Background(), late)
		defer cancel()
		var sender sync.WaitGroup
		sender.Go(func() {
			f.accepted = s.client.(oursClient).castEvery(ctx, time.Duration(float64(time.Second)/s.capacity()/10))
		})

		time.Sleep(early)
		f.early, err = s.memory()
		sender.Wait()
		if err != nil {
			return f, err
		}
		f.late, err = s.memory()
		return f, err
	}

	run := func() ([]report.Row, error) {
		unbounded := b.bounded()
		unbounded.workers[0].MaxAsync = 0
		got, err := runAll([]trial{{Ours, b.bounded()}, {Ours, unbounded}}, flood)
		if err != nil {
			return nil, err
		}
		with, without := got[0], got[1]

		total := withoutBound(fmt.Sprintf("memory after %g s of casts at 10x, with a bound", late.Seconds()), with.late, without.late)
		total.Note = fmt.Sprintf("the worker's heap and stacks; the sender could send %d casts, and %d without a bound", with.accepted, without.accepted)
		growth := withoutBound(fmt.Sprintf("its growth in the last %g s", (late-early).Seconds()),
			math.Max(with.late-with.early, 0), without.late-without.early)
		b.check(&growth, goal)
		return []report.Row{total, growth}, nil
	}
	return report.Work{Name: "memory under casts", Run: run, Goals: []string{"growth: " + goal.String()}}
}

// withoutBound returns a row that compares megabytes with those of a server that does not call SetMaxAsync.
func withoutBound(work string, with, without float64) report.Row {
	row := report.NewRow(work, "MB")
	row.Ours = report.Num(with)
	row.Base = "without a bound"
	row.BaseValue = report.Num(without)
	return row
}
