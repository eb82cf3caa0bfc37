package transport

import (
	"fmt"
	"slices"

	"github.com/clusterluck/clusterluck/bench/internal/load"
	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/bench/internal/system"
)

const (
	bulk       = 64 << 20 // bytes per transfer
	besideOver = 6        // limit on the p99 latency, relative to an idle connection
	besideRate = 450      // MB/s that the transfer must reach in every round
)

// beside measures call latency during a bulk transfer on the same pair. Only the throughput goal compares with alternatives, and
// the plain ones are omitted.
func (b *bench) beside() report.Work {
	const name = "call during a 64 MiB transfer"
	run := func() ([]report.Row, error) {
		rigs := slices.DeleteFunc(b.remote(2), func(r *rig) bool { return r.kind == system.Plain })
		results, err := b.turns(rigs, func(r *rig) (xs []float64, err error) {
			err = r.use(func(l loader) error {
				idle, err := l.Latency(b.sample())
				if err != nil {
					return err
				}
				var busy load.Times
				var rate float64
				busy, rate, err = l.Beside(bulk, b.sample())
				xs = []float64{busy.P50, busy.P99, busy.P50 / idle.P50, busy.P99 / idle.P99, rate / 1e6, idle.P99}
				return err
			})
			return xs, err
		})
		if err != nil {
			return nil, err
		}
		p50 := fill(name+", p50", "us", results, 0, floorName, none)
		p99 := fill(name+", p99", "us", results, 1, floorName, none)
		idle := fill("", "us", results, 5, floorName, none)
		if len(p99.ours.Samples) > 0 {
			p99.row.AtMost(besideOver, "idle", p99.ours, idle.ours)
		}
		rows := []report.Row{b.finishRow(p50), b.finishRow(p99)}
		for i, what := range []struct{ name, unit string }{
			{name + ", p50 over idle", "x"}, {name + ", p99 over idle", "x"},
		} {
			rows = append(rows, b.finishRow(fill(what.name, what.unit, results, 2+i, floorName, none)))
		}
		rate := fill("throughput of that transfer", "MB/s", results, 4, floorName, encrypted)
		rate.faster(1)
		return append(rows, b.finishRow(rate), slowestRound(rate.ours)), nil
	}
	goals := []string{
		fmt.Sprintf("p99: ours/idle <= %gx", float64(besideOver)),
		"throughput: " + fmt.Sprintf(fasterGoal, 1.0),
		"slowest round: " + slowestGoal.String(),
	}
	return report.Work{Name: name, Run: run, Goals: goals}
}

var slowestGoal = report.MinRate(besideRate, "MB/s")

// slowestRound checks the throughput of the slowest round, which shows whether the pacer is steady.
func slowestRound(rates measure.Series) report.Row {
	r := report.NewRow("throughput of that transfer, slowest round", "MB/s")
	r.Ours = report.Num(rates.Low())
	r.Check(slowestGoal, r.Ours)
	return r
}
