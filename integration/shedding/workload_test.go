package shedding_test

// This file draws a workload from a seed.

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"time"
)

const ms = time.Millisecond

// A workload is a target and its callers. Loads are multiples of the target's capacity.
type workload struct {
	seed   uint64
	length time.Duration
	load   float64
	groups []group

	target    string        // "plain", "async", "stages", "entity" or "stored"
	keys      int           // each has its own servers or entity
	hotKey    bool          // the first key gets half of the calls, in addition to its share of the rest
	slots     int           // the calls that one key serves at once
	unit      time.Duration // the typical time of a call
	commit    time.Duration // of a stored entity
	roundTrip time.Duration // 0 for local callers
	heeds     bool          // a handler returns when its context ends
	oneEvent  bool          // all groups call the same event
	side      string        // "casts" or "timer", which take a tenth of the capacity, or ""

	fault    string // "stall", "slowdown", "dead" for the backend of the first group, or ""
	faultAt  time.Duration
	faultFor time.Duration
	factor   float64 // of a slowdown

	rolloutAt time.Duration // when new servers or a new host take over; 0 for never
}

// A group is a set of like callers.
type group struct {
	arrival  string // "poisson", "bursts" or "workers"
	load     float64
	size     int           // of a burst, or the number of workers
	think    time.Duration // between a worker's items
	limit    string        // "deadline", "cancel", or "none", which leaves the node's CallTimeout
	patience time.Duration
	hedges   bool   // they cancel each attempt at some time before its deadline
	retry    string // "none", "guide" or "immediate"
	urgent   bool
	shape    string // of the handler's time: "constant", "exponential", "bimodal" or "pareto"
	mean     time.Duration
}

// dice draws the parts of a workload.
type dice struct{ *rand.Rand }

// between draws a number whose logarithm is uniform.
func (d dice) between(low, high float64) float64 { return low * math.Pow(high/low, d.Float64()) }

func (d dice) oneIn(n int) bool { return d.IntN(n) == 0 }

func oneOf[T any](d dice, all ...T) T { return all[d.IntN(len(all))] }

func times(d time.Duration, f float64) time.Duration { return time.Duration(float64(d) * f) }

func draw(seed uint64) workload {
	d := dice{rand.New(rand.NewPCG(seed, 1))}
	w := workload{seed: seed}
	patience := w.drawTarget(d)

	w.load = oneOf(d, d.between(0.3, 1), d.between(0.7, 1.5), d.between(1.1, 10))
	var weights, rate float64
	for range 1 + d.IntN(3) {
		g := w.drawGroup(d, patience)
		w.groups = append(w.groups, g)
		weights += g.load
	}
	for i := range w.groups {
		w.groups[i].load *= w.load / weights
		rate += w.rate(w.groups[i])
	}

	// The number of calls and the simulated time both cost CPU.
	w.length = min(60*patience, times(time.Second, 4000*float64(w.keys)/rate), 30*time.Minute)

	w.fault = oneOf(d, "", "", "", "stall", "slowdown", "dead")
	w.faultAt = times(w.length, 0.1+0.3*d.Float64())
	w.faultFor = min(times(patience, d.between(0.3, 5)), w.length/3)
	w.factor = d.between(1.5, 5)
	w.oneEvent = d.oneIn(4) && w.fault != "dead"
	if d.oneIn(5) {
		w.rolloutAt = times(w.length, 0.1+0.2*d.Float64())
	}
	return w
}

// drawWithHedges is like draw, but a group may also have hedged callers.
func drawWithHedges(seed uint64) workload {
	w := draw(seed)
	d := dice{rand.New(rand.NewPCG(seed, 0))}
	for i, g := range w.groups {
		w.groups[i].hedges = g.limit == "deadline" && d.oneIn(6)
	}
	return w
}

// drawTarget draws the servers or the entities, and returns the typical patience of their callers.
func (w *workload) drawTarget(d dice) (patience time.Duration) {
	w.target = oneOf(d, "plain", "plain", "async", "async", "stages", "entity", "stored")
	w.keys = oneOf(d, 1, 1, 1, 3)
	w.hotKey = w.keys > 1 && d.oneIn(2)
	w.heeds = d.oneIn(2)
	w.side = oneOf(d, "", "", "casts", "timer")

	w.slots = 1
	slowest := 10000.0
	switch {
	case w.isEntity():
		slowest = 200 // a cluster's idle time costs CPU
		w.side = strings.Replace(w.side, "timer", "casts", 1)
	case w.target != "plain":
		w.slots = oneOf(d, 2, 4, 8)
	}
	w.unit = times(ms, d.between(1, slowest))
	patience = times(w.unit, d.between(4, 120/math.Sqrt(float64(w.slots))))

	if w.target == "stored" {
		w.commit = min(times(patience, d.between(0.01, 0.15)), time.Second)
	}
	if d.oneIn(2) {
		w.roundTrip = min(times(patience, d.between(0.002, 0.2)), 300*ms)
	}
	return patience
}

// drawGroup draws a group, whose load is only a weight.
func (w *workload) drawGroup(d dice, patience time.Duration) group {
	g := group{
		arrival:  oneOf(d, "poisson", "poisson", "bursts", "workers"),
		load:     d.between(1, 5),
		limit:    oneOf(d, "deadline", "deadline", "deadline", "deadline", "deadline", "deadline", "cancel", "none"),
		patience: times(patience, oneOf(d, 1, d.between(0.3, 3))),
		retry:    oneOf(d, "none", "none", "guide", "immediate"),
		urgent:   d.oneIn(5) && !w.isEntity(),
		shape:    oneOf(d, "constant", "constant", "exponential", "bimodal", "pareto"),
	}
	switch {
	case g.limit != "none":
	case patience < 500*ms: // too short for a node's CallTimeout
		g.limit = "deadline"
	default:
		g.patience = 2 * patience
	}
	g.mean = min(times(w.unit, oneOf(d, 1, 1, d.between(0.1, 4))), g.patience/3)

	inOneDeadline := w.parallelism() * float64(g.patience) / float64(g.mean)
	g.size = min(max(int(inOneDeadline*(0.1+1.1*d.Float64())), 1), 300)
	g.think = oneOf(d, 0, times(g.patience, d.between(0.02, 1)))
	return g
}

// drawOverload draws a lasting overload that a server can meet, and that reaches all keys.
func drawOverload(seed uint64) workload {
	for n := uint64(0); ; n++ {
		w := draw(seed<<20 + n)
		lasts := w.fault == "" && w.load >= 1.1 && !w.hotKey
		for _, g := range w.groups {
			isOpenLoop := g.arrival != "workers" && g.limit != "cancel"
			hasTime := g.patience >= 10*g.mean+4*w.roundTrip+8*w.commit
			fillsQueue := times(w.length, min(w.load-1, 1)) >= 4*g.patience
			lasts = lasts && isOpenLoop && hasTime && fillsQueue
		}
		if lasts {
			return w
		}
	}
}

func (w workload) isEntity() bool { return w.target == "entity" || w.target == "stored" }

// parallelism returns the number of calls that the target serves at once.
func (w workload) parallelism() float64 { return float64(w.keys * w.slots) }

// rate returns the items per second of g. Workers have as many items, and take the time that they need.
func (w workload) rate(g group) float64 {
	load := g.load
	if g.arrival == "workers" {
		load = min(load, 1)
	}
	return load * w.parallelism() / g.mean.Seconds()
}

// drawJob draws one item of the group with the given index.
func (w workload) drawJob(d dice, index int) job {
	g := w.groups[index]
	j := job{Group: index, Key: d.IntN(w.keys), Cost: g.drawCost(d)}
	if g.hedges {
		j.GiveUp = times(g.patience, d.between(0.2, 0.8))
	}
	if w.hotKey && d.oneIn(2) {
		j.Key = 0
	}
	return j
}

func (g group) drawCost(d dice) time.Duration {
	u := d.Float64()
	switch g.shape {
	case "exponential":
		return times(g.mean, -math.Log(1-u))
	case "bimodal":
		if u < 0.02 {
			return times(g.mean, 25.5)
		}
		return g.mean / 2
	case "pareto":
		return times(g.mean, 0.353*min(math.Pow(1-u, -1/1.5), 150))
	}
	return g.mean
}

func (w workload) String() string {
	s := fmt.Sprintf("%s, %d keys (hot %t) of %d slots, at %.2fx for %v; round trip %v, commit %v, heeds %t, one event %t",
		w.target, w.keys, w.hotKey, w.slots, w.load, w.length.Round(ms), w.roundTrip.Round(ms/10), w.commit.Round(ms), w.heeds, w.oneEvent)
	s += fmt.Sprintf("\nbeside %q, fault %q for %v, rollout at %v", w.side, w.fault, w.faultFor.Round(ms), w.rolloutAt.Round(ms))
	for _, g := range w.groups {
		s += fmt.Sprintf("\n%s of %d at %.2fx, think %v, %s %v, hedges %t, retry %s, urgent %t, %s %v",
			g.arrival, g.size, g.load, g.think.Round(ms), g.limit, g.patience.Round(ms), g.hedges, g.retry, g.urgent, g.shape, g.mean.Round(ms/100))
	}
	return s
}
