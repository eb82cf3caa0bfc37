package overload

import (
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/transport"
)

// A phase is a period of constant load.
type phase struct {
	perSecond float64
	length    time.Duration
}

// An outcome describes one call. Its times count from the start of the load.
type outcome struct {
	began, ended time.Duration
	lag          time.Duration // from began, when it was due, until it started
	err          error
}

func (o outcome) answered() bool { return o.err == nil }
func (o outcome) failed() bool   { return o.err != nil }
func (o outcome) refused() bool  { return errors.Is(o.err, transport.ErrOverload) }

type outcomes []outcome

// earlyRefusals returns the number of calls that were refused within half of their deadline, which shedding never does.
func (all outcomes) earlyRefusals(deadline time.Duration) float64 {
	return all.count(func(o outcome) bool { return o.refused() && o.ended-o.began < deadline/2 })
}

// offer starts calls as a Poisson process, and waits for all of them. The schedule depends only on the
// seed, so a generator that is delayed catches up, and the delay counts as latency.
func offer(seed uint64, call func() error, phases ...phase) (all outcomes) {
	random := rand.New(rand.NewPCG(seed, 0))
	start := time.Now()
	var mu sync.Mutex
	var calls sync.WaitGroup
	var next, end time.Duration
	for _, p := range phases {
		end += p.length
		for next < end {
			began := next
			time.Sleep(began - time.Since(start))
			calls.Go(func() {
				lag := time.Since(start) - began
				err := call()
				ended := time.Since(start)
				mu.Lock()
				defer mu.Unlock()
				all = append(all, outcome{began, ended, lag, err})
			})
			next += time.Duration(random.ExpFloat64() / p.perSecond * float64(time.Second))
		}
	}
	calls.Wait()
	return all
}

// where returns the outcomes that keep selects.
func (all outcomes) where(keep func(outcome) bool) (some outcomes) {
	for _, o := range all {
		if keep(o) {
			some = append(some, o)
		}
	}
	return some
}

// count returns the number of outcomes that keep selects.
func (all outcomes) count(keep func(outcome) bool) float64 { return float64(len(all.where(keep))) }

// endedIn returns the calls that ended in a period.
func (all outcomes) endedIn(from, to time.Duration) outcomes {
	return all.where(func(o outcome) bool { return from <= o.ended && o.ended < to })
}

// medianLatency returns the median latency in milliseconds, or NaN if there is no outcome.
func (all outcomes) medianLatency() float64 {
	var latencies measure.Series
	for _, o := range all {
		latencies.Samples = append(latencies.Samples, milliseconds(o.ended-o.began))
	}
	return latencies.Median()
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(ms) }
