package ring

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/peer"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/hashring"
)

// halves returns a function that runs both halves of its keys concurrently.
func halves(run func([]string) int) func([]string) int {
	return func(keys []string) int {
		var sum atomic.Int64
		var wg sync.WaitGroup
		mid := len(keys) / 2
		for _, half := range [][]string{keys[:mid], keys[mid:]} {
			wg.Go(func() { sum.Add(int64(run(half))) })
		}
		wg.Wait()
		return int(sum.Load())
	}
}

// parallel compares lookups from two concurrent goroutines, as wall time divided by their total keys.
func (b *bench) parallel(times float64) report.Work {
	const name, n = "owner, 2 goroutines, 100 nodes", 100
	run := func() ([]report.Row, error) {
		f, err := b.of(n)
		if err != nil {
			return nil, err
		}
		cs, of := f.contenders(func(m *member) func([]string) int {
			if m.Kind == peer.Other {
				return nil
			}
			return halves(m.pl.Owners)
		})
		for i := range cs {
			cs[i].Clock = measure.Wall
		}
		row := report.NewRow(name, "ns")
		o := judge(&row, of, measure.Lookups(b.lookups(), b.keys(), cs))
		row.Against(times, o.ours, o.rivals)
		row.Note = "wall time divided by the keys of both"
		return []report.Row{row}, nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{fmt.Sprintf("alternative/ours >= %gx", times)}}
}

// writerTimes limits the slowdown of a reader by a concurrent writer.
const writerTimes = 1.1

// writer compares one and two readers with and without a concurrent writer. The lower bound, which has no shared writes, shows
// how well the machine itself scales to two goroutines.
func (b *bench) writer() report.Work {
	const name, n, rate = "owner with a concurrent writer, 100 nodes", 100, 100
	run := func() ([]report.Row, error) {
		f, err := b.of(n)
		if err != nil {
			return nil, err
		}
		hot, err := HotBytes(f.ours().R.Snapshot())
		if err != nil {
			return nil, err
		}
		ours, floor, ks := f.ours(), measure.NewFloor(hot, f.nodes), b.keys()
		passes := 12 // about 250 ms, so that a sample spans 25 updates
		if b.env.Quick {
			passes = 3
		}
		action := func(name string, run func([]string) int, written bool) measure.Action {
			return measure.Action{Name: name, Clock: measure.Wall, Run: func() error {
				if written {
					defer write(ours.R, rate)()
				}
				for range passes {
					measure.Keep(run(ks))
				}
				return nil
			}}
		}
		all, err := measure.Actions(2*b.env.Count, []measure.Action{
			action("1 reader", ours.Owners, false),
			action("1 reader with a concurrent writer", ours.Owners, true),
			action("2 readers", halves(ours.Owners), false),
			action("2 readers with a concurrent writer", halves(ours.Owners), true),
			action("lower bound, 1 goroutine", floor.Owners, false),
			action("lower bound, 2 goroutines", halves(floor.Owners), false),
		})
		if err != nil {
			return nil, err
		}
		row := report.NewRow(name, "ns")
		for i := range all {
			for j := range all[i].Samples {
				all[i].Samples[j] /= float64(passes * len(ks))
			}
			kind := "ours"
			if i >= 4 {
				kind = "lower bound"
			}
			row.Add(kind, "", all[i])
		}
		row.AtMost(writerTimes, "serial", all[1], all[0])
		row.Note = "wall time divided by all keys"
		two := report.NewRow("owner, 2 goroutines with a concurrent writer, 100 nodes", "ns")
		two.AtMost(writerTimes, "2 goroutines alone", all[3], all[2])
		two.Note = fmt.Sprintf("2 goroutines take %.2f of the wall time of one; the lower bound, which shares nothing, %.2f",
			all[2].Ratio(all[0]).Median(), all[5].Ratio(all[4]).Median())
		return []report.Row{row, two}, nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{fmt.Sprintf("ours/serial <= %gx", writerTimes)}}
}

// write updates the ring rate times per second until stop is called. stop waits for the last update.
func write(r *hashring.Ring, rate int) (stop func()) {
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		tick := time.NewTicker(time.Second / time.Duration(rate))
		defer tick.Stop()
		for {
			select {
			case <-done:
				r.Remove("late")
				return
			case <-tick.C:
				if !r.Remove("late") {
					// This cannot fail: the node is absent, and the ring is far below its limits.
					_ = r.Add(hashring.Node{ID: "late"})
				}
			}
		}
	})
	return func() {
		close(done)
		wg.Wait()
	}
}
