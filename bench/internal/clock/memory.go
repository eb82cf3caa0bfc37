package clock

import (
	"fmt"
	"math/rand/v2"
	"runtime"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/vectorclock"
)

// retained compares the live heap of stored clocks before and after each is replaced by a
// modified clone.
func retained(n int) report.Work {
	const limit = 1.05
	name := fmt.Sprintf("memory after a clone and a merge, over that after decoding, %d entries", n)
	run := func() ([]report.Row, error) {
		var calls oursCalls
		rng := rand.New(rand.NewPCG(seed, uint64(n)))
		own, newer := halfNew[vectorclock.Clock](&calls, entries(n, rng), rng) // their merge shares no slice
		data := calls.appendTo(nil, own)

		start := measure.Heap()
		store := make([]vectorclock.Clock, 100_000/n)
		for i := range store {
			if err := store[i].UnmarshalBinary(data); err != nil {
				return nil, err
			}
		}
		decoded := measure.Heap() - start
		for i := range store {
			store[i] = store[i].Clone()
			store[i].Merge(newer)
		}
		written := measure.Heap() - start
		runtime.KeepAlive(store)

		row := report.NewRow(name, "x")
		row.Below(limit, float64(written)/float64(decoded))
		row.Note = fmt.Sprintf("%d B per clock", written/len(store))
		return []report.Row{row}, nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{fmt.Sprintf("ours <= %g x", limit)}}
}
