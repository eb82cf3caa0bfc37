package clock

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/syncthing/syncthing/lib/protocol"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/vectorclock"
)

// This file has the workload of a replicated store: many keys, each with a clock, which receive
// newer versions in a random order.

const (
	storeTable = "store"

	storeKeys      = 32_000
	storeNodes     = 100 // the replicas of a key are drawn from this many
	manySets       = 16_000
	messagesPerKey = 2
)

// A storeGoal is the required speedup over Syncthing at each of the replicaSizes.
type storeGoal struct {
	sets  int
	label string
	// intoCopy applies if a message is unmarshaled into a copy of its key's clock, and
	// intoZero if into a zero Clock.
	intoCopy, intoZero [3]float64
}

var storeGoals = []storeGoal{
	{sets: 1, label: "one set"},
	{sets: manySets, label: "16,000 sets", intoCopy: [3]float64{1.7, 2, 3}, intoZero: [3]float64{1.5, 1.5, 1.5}},
}

func storeWorks(env report.Env) []report.Work {
	var ws []report.Work
	for _, g := range storeGoals {
		for i, n := range replicaSizes {
			ws = append(ws, storeWork(env, g, n, g.intoCopy[i], g.intoZero[i]))
		}
	}
	return ws
}

func storeWork(env report.Env, g storeGoal, n int, copyTimes, zeroTimes float64) report.Work {
	name := fmt.Sprintf("store, %s of %d actors", g.label, n)
	run := func() ([]report.Row, error) {
		keys := storeKeys
		if env.Quick {
			keys /= 16
		}
		all := measureStores(env.Count, newTraffic(keys, g.sets, n))
		intoCopy, intoZero, syncthing, slice := all[0], all[1], all[2], all[3]

		row := func(suffix string, times float64, our, their measure.Series, kind, note string) report.Row {
			r := report.NewRow(name+suffix, "ns")
			r.Add(ours, "", our)
			r.Add(kind, note, their)
			r.Against(times, our, []measure.Series{their})
			return r
		}
		return []report.Row{
			row("", copyTimes, intoCopy, syncthing, library, syncthingNote),
			row(", into a zero Clock", zeroTimes, intoZero, syncthing, library, syncthingNote),
			row(", against timestamps", 0, intoCopy, slice, sameData, stampedNote),
		}, nil
	}
	goals := []string{report.Speedup(copyTimes), "into a zero Clock: " + report.Speedup(zeroTimes)}
	return report.Work{Name: name, Run: run, Goals: goals, Table: storeTable}
}

// traffic describes the keys of a store and the messages that it receives.
type traffic struct {
	keys int
	sets [][]entry // key k has the actors of set k % len(sets); the first is the store itself
	// order lists the messages as they arrive. Message m is version m % messagesPerKey of key
	// m / messagesPerKey.
	order []int
}

func newTraffic(keys, sets, actors int) *traffic {
	rng := rand.New(rand.NewPCG(seed, uint64(actors)))
	nodes := entries(storeNodes, rng)
	t := &traffic{keys: keys, order: rng.Perm(keys * messagesPerKey)}
	for range min(sets, keys) {
		t.sets = append(t.sets, pick(nodes, rng.Perm(storeNodes)[:actors]))
	}
	return t
}

// A storeContender builds its store for the traffic. The function that it returns handles all
// messages, and returns the sum of their orderings.
type storeContender struct {
	name string
	open func(*traffic) (receive func() int)
}

func storeContenders() []storeContender {
	intoCopy := func(dst, stored *vectorclock.Clock, data []byte) error {
		*dst = *stored
		return dst.UnmarshalBinary(data)
	}
	return []storeContender{
		{"vectorclock", func(t *traffic) func() int { return openStore(&oursCalls{}, t, intoCopy, systemTime) }},
		{"vectorclock", plainStore[vectorclock.Clock](&oursCalls{}, systemTime)},
		{syncthingName, plainStore[protocol.Vector](syncthingCalls{}, func() int64 { return 0 })}, // it reads the time itself
		{"slice with timestamps", plainStore[[]stamped](stampedCalls{}, systemTime)},
	}
}

func systemTime() int64 { return time.Now().UnixMicro() }

// plainStore returns the constructor of a store that decodes a message without the stored clock.
func plainStore[C any, P calls[C]](p P, now func() int64) func(*traffic) func() int {
	decode := func(dst, _ *C, data []byte) error { return p.unmarshal(dst, data) }
	return func(t *traffic) func() int { return openStore(p, t, decode, now) }
}

// openStore loads each key's clock from its encoding, as after a restart, and encodes the
// messages. For each message, the store decodes the clock, compares it with its own, merges
// it, records a write, and encodes the result.
func openStore[C any, P calls[C]](p P, t *traffic, decode func(dst, stored *C, data []byte) error, now func() int64) func() int {
	stored := make([]C, t.keys)
	own := make([]actor, t.keys)
	messages := make([][]byte, len(t.order))
	var buf []byte
	for key := range stored {
		es := t.sets[key%len(t.sets)]
		own[key] = es[0].actor
		remote := newClock[C](p, es)
		buf = p.appendTo(buf[:0], remote)
		mustDecode(p.unmarshal(&stored[key], buf))

		for version := range messagesPerKey {
			writer := es[1+version%(len(es)-1)]
			p.increment(remote, writer.actor, now())
			buf = p.appendTo(buf[:0], remote)
			messages[key*messagesPerKey+version] = append([]byte(nil), buf...)
		}
	}

	received := new(C)
	return func() (sum int) {
		for _, m := range t.order {
			key := m / messagesPerKey
			c := &stored[key]
			mustDecode(decode(received, c, messages[m]))
			sum += int(p.compare(c, received))
			p.merge(c, received)
			p.increment(c, own[key], now())
			buf = p.appendTo(buf[:0], c)
		}
		return sum
	}
}

func mustDecode(err error) {
	if err != nil {
		panic(err) // the input is the contender's own encoding
	}
}

// measureStores returns the CPU time per message of each of the storeContenders. Only one store
// exists at a time, so that no contender pays for collecting another's heap.
func measureStores(rounds int, t *traffic) []measure.Series {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer debug.SetGCPercent(debug.SetGCPercent(100))

	cs := storeContenders()
	out := make([]measure.Series, len(cs))
	for round := range rounds {
		for i := range cs {
			i = (i + round) % len(cs)
			took := withCollection(cs[i].open(t))
			out[i].Name = cs[i].name
			out[i].Samples = append(out[i].Samples, took/float64(len(t.order)))
		}
	}
	return out
}

// withCollection returns the CPU time of run in nanoseconds. With a large heap, run may end
// before the next collection, so the garbage that it leaves is charged its share of one.
func withCollection(run func() int) float64 {
	runtime.GC()
	took := measure.Process.Time(func() { measure.Keep(run()) })

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	collection := measure.Process.Time(runtime.GC)
	runtime.ReadMemStats(&after)
	runtime.KeepAlive(run) // it holds the store

	garbage := float64(before.HeapAlloc) - float64(after.HeapAlloc)
	perCollection := float64(after.NextGC - after.HeapAlloc)
	share := min(max(garbage/perCollection, 0), 1)
	return float64(took) + share*float64(collection)
}
