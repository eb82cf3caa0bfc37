package transport

import (
	"fmt"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/load"
	"github.com/clusterluck/clusterluck/bench/internal/report"
)

const (
	cpuOf     = ", client and server CPU per "
	floorName = "tcp multiplexed"
)

// latency compares the latency of one call at a time.
func (b *bench) latency() report.Work {
	const name = "call, 1 outstanding"
	run := func() ([]report.Row, error) {
		results, err := b.turns(b.remote(1), func(r *rig) ([]float64, error) {
			var t load.Times
			err := r.use(func(l loader) (err error) {
				t, err = l.Latency(b.sample())
				return err
			})
			return []float64{t.P50, t.P99}, err
		})
		if err != nil {
			return nil, err
		}
		p50 := fill(name+", p50", "us", results, 0, floorName, latencyGoal.counts)
		over := &table{row: report.NewRow(name+", p50, over the lower bound", "us")}
		over.row.SetLowerBound(p50.floor)
		over.row.AtMost(floorTimes, "lower bound", p50.ours, p50.floor)
		p99 := fill(name+", p99", "us", results, 1, floorName, latencyGoal.counts)
		return append(b.judge(p50, latencyGoal, (*table).sooner), b.finishRow(over), b.finishRow(p99)), nil
	}
	return report.Work{Name: name, Run: run, Goals: append(
		latencyGoal.lines("p50: alternative/ours >= %gx"), fmt.Sprintf("p50: ours/lower bound <= %gx", floorTimes))}
}

// rate compares the calls per second, with the given number of calls outstanding.
func (b *bench) rate(outstanding int, g goal) report.Work {
	return b.calls(fmt.Sprintf("calls, %d outstanding", outstanding), "", g,
		func() []*rig { return b.remote(outstanding) },
		func(l loader) (load.Calls, error) { return l.Rate(outstanding, b.sample()) })
}

// structRate is like rate, but the request and the reply are structs.
func (b *bench) structRate() report.Work {
	const (
		outstanding = 64
		note        = "64 outstanding; clusterluck uses CBOR, net/rpc gob, and the others generated protobuf code; Erlang is not measured"
	)
	return b.calls("calls with a seven-field struct", note, structGoal,
		func() []*rig {
			return slices.DeleteFunc(b.remote(outstanding), func(r *rig) bool { return r.codec == "" })
		},
		func(l loader) (load.Calls, error) { return load.StructRate(l.(goPair).Pair, outstanding, b.sample()) })
}

// calls compares the rate and the CPU time of the calls that sample makes.
func (b *bench) calls(name, note string, g goal, rigs func() []*rig, sample func(loader) (load.Calls, error)) report.Work {
	run := func() ([]report.Row, error) {
		results, err := b.turns(rigs(), func(r *rig) ([]float64, error) {
			var calls load.Calls
			var busy time.Duration
			err := r.use(func(l loader) (err error) {
				busy, err = cpu(l, func() (err error) {
					calls, err = sample(l)
					return err
				})
				return err
			})
			return []float64{calls.Rate() / 1e3, float64(busy) / float64(calls.Calls+calls.Warm)}, err
		})
		if err != nil {
			return nil, err
		}
		t := fill(name, "k/s", results, 0, floorName, g.counts)
		if note != "" {
			addNote(&t.row, note)
		}
		return append(b.judge(t, g, (*table).faster), b.finishRow(fill(name+cpuOf+"call", "us", results, 1, floorName, none))), nil
	}
	return report.Work{Name: name, Run: run, Goals: g.lines(fasterGoal)}
}
