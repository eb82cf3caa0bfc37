package transport

import (
	"math"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/erlang"
	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/bench/internal/system"
)

const localFloor = "channel"

// A localLoader times calls and casts within a process.
type localLoader interface {
	Calls(n int) (time.Duration, error)
	Casts(n int) (time.Duration, error)
	Close() error
}

// goLocal is the localLoader of a system that is written in Go.
type goLocal struct{ system.Local }

func (l goLocal) Calls(n int) (time.Duration, error) { return timed(n, l.Local.Calls) }
func (l goLocal) Casts(n int) (time.Duration, error) { return timed(n, l.Local.Casts) }

func (l goLocal) Close() error {
	l.Local.Close()
	return nil
}

func timed(n int, f func(int) error) (time.Duration, error) {
	start := time.Now()
	err := f(n)
	return time.Since(start), err
}

// erlangLocal is the localLoader of Erlang, which runs in child processes.
type erlangLocal struct{ *erlang.Nodes }

// local compares calls and casts within a process.
func (b *bench) local() report.Work {
	const name = "local"
	run := func() ([]report.Row, error) {
		var rigs []*rig
		up := make(map[*rig]localLoader)
		defer func() {
			for _, l := range up {
				_ = l.Close()
			}
		}()
		for _, r := range b.all() {
			if r.local != nil {
				rigs = append(rigs, r)
			}
		}
		results, err := b.turns(rigs, func(r *rig) ([]float64, error) {
			l, ok := up[r]
			if !ok {
				var err error
				if l, err = r.local(); err != nil {
					return nil, err
				}
				up[r] = l
			}
			call, err := b.cost(l.Calls)
			if err != nil {
				return nil, err
			}
			cast, err := b.cost(l.Casts)
			return []float64{call, cast}, err
		})
		if err != nil {
			return nil, err
		}
		calls := b.judge(fill("local call", "ns", results, 0, localFloor, localCallGoal.counts), localCallGoal,
			func(t *table, times float64) { t.row.AtMost(times, localFloor, t.ours, t.floor) })
		casts := b.judge(fill("local cast", "ns", results, 1, localFloor, localCastGoal.counts), localCastGoal,
			func(t *table, times float64) { t.row.Against(times, t.ours, t.rivals) })
		return slices.Concat(calls, casts, allocations(rigs, up)), nil
	}
	return report.Work{Name: name, Run: run, Goals: slices.Concat(
		localCallGoal.lines("call: ours/"+localFloor+" <= %gx"),
		localCastGoal.lines("cast: alternative/ours >= %gx"),
		[]string{"allocations of a call: ours <= 0", "allocations of a cast: ours <= 0"})}
}

// cost returns the nanoseconds per operation. Untimed runs first calibrate the count, so that the timed run takes about half a
// sample.
func (b *bench) cost(work func(int) (time.Duration, error)) (float64, error) {
	goal := b.sample() / 2
	for n := 256; ; n *= 4 {
		took, err := work(n)
		if err != nil {
			return 0, err
		}
		if took < goal/8 && n < 1<<20 {
			continue
		}
		n = max(int(float64(n)*goal.Seconds()/max(took.Seconds(), 1e-9)), 256)
		n = min(n, 4<<20)
		took, err = work(n)
		return float64(took.Nanoseconds()) / float64(n), err
	}
}

// allocations returns rows for the allocations of local calls and casts, by caller and server together.
func allocations(rigs []*rig, up map[*rig]localLoader) []report.Row {
	var rows []report.Row
	for _, what := range []string{"call", "cast"} {
		count, size := report.NewRow("allocations of a local "+what, ""), report.NewRow("bytes allocated by a local "+what, "B")
		for _, r := range rigs {
			l, ok := up[r].(goLocal)
			if !ok {
				continue
			}
			work := l.Local.Calls
			if what == "cast" {
				work = l.Local.Casts
			}
			allocs, bytes, err := allocated(work)
			if err != nil {
				continue
			}
			for row, v := range map[*report.Row]float64{&count: allocs, &size: bytes} {
				row.AddExact(r.name, string(r.kind), "", v)
			}
			if r.kind == system.Ours {
				count.Below(0, allocs)
				size.Ours = report.Num(bytes)
			}
		}
		count.Note = "caller and server together, amortized and rounded to a tenth, so one chunk per 64 messages shows only in the bytes"
		size.Note = "caller and server together, amortized"
		rows = append(rows, count, size)
	}
	return rows
}

// allocated returns the allocations per operation, rounded to a tenth, and the bytes per operation.
func allocated(work func(int) error) (allocs, bytes float64, err error) {
	const n = 20_000
	allocs, bytes = measure.Allocated(n, func() {
		if e := work(n); e != nil {
			err = e
		}
	})
	return math.Round(10*allocs) / 10, bytes, err
}
