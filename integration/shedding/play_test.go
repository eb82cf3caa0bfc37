package shedding_test

// This file offers a workload to its target, and counts the results.

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

// A result has a tally for each group.
type result struct {
	groups []tally

	// goodput is the share of the capacity that went into answered calls, casts and timers, in the second half.
	goodput float64
}

type tally struct {
	items, failed int     // an item fails if all its attempts do
	earliest      float64 // the least share of its time after which a first attempt was refused; 1 if none was
}

// A job is a request.
type job struct {
	Group   int // sideWork for a cast or a timer's message
	Key, ID int
	Cost    time.Duration

	GiveUp time.Duration // after which a hedged call is canceled; 0 for any other
}

const sideWork = -1

// A target runs the jobs of a workload.
type target interface {
	call(ctx context.Context, j job) error
	cast(j job)

	// isSafeToRetry reports whether a call that has failed with err did not run.
	isSafeToRetry(err error) bool

	// rollOut moves the work to new servers, or to a new host.
	rollOut()
}

// A player runs one workload.
type player struct {
	workload
	t       *testing.T
	sheds   bool
	target  target
	began   time.Time
	ids     atomic.Int64
	callers sync.WaitGroup

	mu       sync.Mutex
	tallies  []tally
	busy     time.Duration         // in the second half
	unwanted map[int]time.Duration // the runs of that half whose answers have not arrived
}

// play runs w. If sheds is false, the result is the baseline.
func play(t *testing.T, w workload, sheds bool) (r result) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { elapse(24 * time.Hour) }) // for the handlers that ignore their context

		p := &player{workload: w, t: t, sheds: sheds, tallies: make([]tally, len(w.groups)), unwanted: map[int]time.Duration{}}
		if w.isEntity() {
			p.target = startEntities(p)
		} else {
			p.target = startServers(p)
		}

		p.began = time.Now()
		for i := range w.groups {
			p.tallies[i].earliest = 1
			p.callers.Go(func() { p.offer(i) })
		}
		if w.side == "casts" {
			p.callers.Go(p.offerCasts)
		}
		if w.rolloutAt > 0 {
			elapse(w.rolloutAt)
			p.target.rollOut()
		}
		p.callers.Wait()
		r = p.result()
	})
	return r
}

func (p *player) result() result {
	p.mu.Lock()
	defer p.mu.Unlock()
	useful := p.busy
	for _, d := range p.unwanted {
		useful -= d
	}
	return result{slices.Clone(p.tallies), max(float64(useful), 0) / float64(p.length/2) / p.parallelism()}
}

func (p *player) now() time.Duration { return time.Since(p.began) }

func (p *player) offerCasts() {
	for p.now() < p.length {
		for key := range p.keys {
			p.target.cast(job{Group: sideWork, Key: key, Cost: p.unit})
		}
		elapse(10 * p.unit / time.Duration(p.slots))
	}
}

// offer sends the items of one group. Their number and costs do not depend on the answers.
func (p *player) offer(index int) {
	g, d := p.groups[index], dice{rand.New(rand.NewPCG(p.seed, uint64(index)+2))}
	gap := times(time.Second, 1/p.rate(g))
	items := make([]job, max(p.length/gap, 1))
	for n := range items {
		items[n] = p.drawJob(d, index)
	}
	elapse(times(gap, d.Float64()))

	if g.arrival == "workers" {
		p.startWorkers(g, items)
		return
	}
	for n, j := range items {
		p.callers.Go(func() { p.item(n, j) })
		switch {
		case g.arrival == "poisson":
			elapse(times(gap, d.ExpFloat64()))
		case (n+1)%g.size == 0:
			elapse(gap * time.Duration(g.size))
		default:
			elapse(time.Nanosecond) // fixes the order
		}
	}
}

func (p *player) startWorkers(g group, items []job) {
	var taken atomic.Int64
	next := func() int { return int(taken.Add(1)) - 1 }
	for range g.size {
		p.callers.Go(func() {
			for n := next(); n < len(items); n = next() {
				p.item(n, items[n])
				elapse(g.think + time.Duration(n%997)) // the nanoseconds keep the workers apart
			}
		})
		elapse(time.Microsecond)
	}
}

// item performs the nth item of its group.
func (p *player) item(n int, j job) {
	err := p.attempts(n, j)

	p.mu.Lock()
	defer p.mu.Unlock()
	p.tallies[j.Group].items++
	if err != nil {
		p.tallies[j.Group].failed++
	}
}

// attempts makes up to three. The guide repeats refusals within one deadline, and "immediate" any failure with a new one.
func (p *player) attempts(n int, j job) error {
	g := p.groups[j.Group]
	ctx, cancel := g.context()
	defer func() { cancel() }()

	for attempt := 1; ; attempt++ {
		err := p.attempt(ctx, j, attempt == 1)
		if err == nil || attempt == 3 || g.retry == "none" {
			return err
		}

		if g.retry == "immediate" {
			cancel()
			ctx, cancel = g.context()
			continue
		}
		refused := errors.Is(err, transport.ErrOverload) && p.target.isSafeToRetry(err)
		jitter := rand.New(rand.NewPCG(uint64(n), uint64(attempt))).Float64()
		if !refused || sleep(ctx, times(50*ms<<attempt, jitter)) != nil {
			return err
		}
	}
}

func (p *player) attempt(ctx context.Context, j job, first bool) error {
	j.ID = int(p.ids.Add(1))
	began := p.now()
	err := p.call(ctx, j)

	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		delete(p.unwanted, j.ID)
	}
	if first && errors.Is(err, transport.ErrOverload) {
		t := &p.tallies[j.Group]
		t.earliest = min(t.earliest, float64(p.now()-began)/float64(p.groups[j.Group].patience))
	}
	return err
}

// call cancels a hedged call when another server would have answered. That is a failure of the target.
func (p *player) call(ctx context.Context, j job) error {
	if j.GiveUp == 0 {
		return p.target.call(ctx, j)
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timer := time.AfterFunc(j.GiveUp, cancel)
	defer timer.Stop()
	return p.target.call(ctx, j)
}

func (g group) context() (context.Context, func()) {
	if g.limit == "deadline" {
		return context.WithTimeout(context.Background(), g.patience)
	}
	ctx, cancel := context.WithCancel(context.Background())
	if g.limit == "none" {
		return ctx, cancel
	}

	timer := time.AfterFunc(g.patience, cancel)
	return ctx, func() {
		timer.Stop()
		cancel()
	}
}

// work is the body of every handler.
func (p *player) work(ctx context.Context, j job) (bool, error) {
	began, cost, heeds := p.now(), j.Cost, p.heeds
	faultEnds := p.faultAt + p.faultFor
	switch {
	case began < p.faultAt:
	case p.fault == "stall" && began < faultEnds:
		elapse(faultEnds - began)
	case p.fault == "slowdown" && began < faultEnds:
		cost = times(cost, p.factor)
	case p.fault == "dead" && began < faultEnds+p.length/4 && j.Group == 0:
		cost, heeds = time.Hour, true
	}

	if !heeds {
		ctx = context.Background()
	}
	err := sleep(ctx, cost)
	p.account(j, began, err != nil)
	return true, err
}

// account adds a run to the goodput. A wasted run costs one call of its group, however long it took, unless it was
// cut short.
func (p *player) account(j job, began time.Duration, cut bool) {
	spent := min(p.now(), p.length) - max(began, p.length/2)
	if spent <= 0 {
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.busy += spent
	switch {
	case j.Group == sideWork:
	case cut:
		p.unwanted[j.ID] = min(spent, p.groups[j.Group].mean)
	default:
		p.unwanted[j.ID] = p.groups[j.Group].mean
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// elapse lets d pass on the fake clock.
func elapse(d time.Duration) { _ = sleep(context.Background(), d) }
