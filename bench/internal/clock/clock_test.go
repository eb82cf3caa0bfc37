package clock

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/syncthing/syncthing/lib/protocol"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/vectorclock"
)

// A contender that breaks a law may be fast only because it does.
func TestContendersObeyTheLaws(t *testing.T) {
	for _, c := range contenders() {
		t.Run(c.name, func(t *testing.T) { c.laws(t, 200) })
	}
}

// All contenders must do the same work: their checksums agree, except for
// encoding, whose checksum is a length.
func TestContendersAgree(t *testing.T) {
	keys := make([]string, 5)
	for _, g := range goals {
		for _, n := range sizes[:3] {
			var sums []int
			for _, c := range contenders() {
				sums = append(sums, c.loop(g.work, n)(keys))
			}
			if g.work == encode {
				continue
			}
			if slices.Min(sums) != slices.Max(sums) {
				t.Errorf("%s, %d entries: the loops return %v", g.work, n, sums)
			}
		}
	}
}

// Every contender must compute the result that the name of a workload implies.
func TestLoopsComputeTheirWorkloads(t *testing.T) {
	keys := make([]string, 7)
	const n = 10
	count := int(entries(n, rand.New(rand.NewPCG(seed, n)))[n/2].count)
	for work, want := range map[string]int{
		compareEqual: 0, compareAhead: 7 * 2, compareConcurrent: 7 * 3, incrementOwn: count + 7,
		mergeNothing: 0, mergeOne: 7, mergeHalf: 7, mergeOthers: 7, cloneOnly: count,
		compareOneMore: 7 * 2, compareOthers: 7 * 3, mergeSubset: 0, build: 7, replicate: 7 * (1 + 1),
		cloneWrite: 1, cloneWriteTwo: 2,
		decode: count, unmarshal: count, decodeCold: 0, // the seventh clock has other actors
	} {
		for _, c := range contenders() {
			if got := c.loop(work, n)(keys); got != want {
				t.Errorf("%s, %s: the loop returns %d, want %d", c.name, work, got, want)
			}
		}
	}
}

// writerLog records the actors that are incremented.
type writerLog struct {
	sliceCalls
	seen map[actor]int
}

func (w writerLog) increment(c *[]counter, a actor, now int64) {
	w.seen[a]++
	w.sliceCalls.increment(c, a, now)
}

// A fixed writer would favor a search that probes its position first.
func TestCloneAndWriteRotatesOverActors(t *testing.T) {
	const n = 10
	w := writerLog{seen: make(map[actor]int)}
	loop[[]counter](w, cloneWrite, n)(make([]string, n))
	if len(w.seen) != n {
		t.Errorf("%d writes went to %d actors, want %d", n, len(w.seen), n)
	}
}

// The integer baseline loads entries without sorting them.
func TestEntriesAscendByID(t *testing.T) {
	es := entries(1000, rand.New(rand.NewPCG(seed, 0)))
	for i := 1; i < len(es); i++ {
		if es[i-1].id >= es[i].id {
			t.Fatalf("entry %d has ID %d after %d", i, es[i].id, es[i-1].id)
		}
	}
}

// A cold decode must miss every cache, so it allocates more than a warm one.
func TestColdDecodeMissesTheCaches(t *testing.T) {
	keys := make([]string, 4*coldClocks(10))
	allocs := func(work string) float64 {
		run := contenders()[0].loop(work, 10)
		run(keys)
		return measure.Allocs(len(keys), func() { run(keys) })
	}
	if cold, warm := allocs(decodeCold), allocs(decode); cold < warm+1 {
		t.Errorf("%.2f allocations per cold decode and %.2f per warm one, want at least one more", cold, warm)
	}
}

// Every workload is listed at every size up to its limit.
func TestEveryWorkloadHasEverySize(t *testing.T) {
	listed := make(map[string]bool)
	for _, w := range works(report.Env{}) {
		listed[w.Name] = true
	}
	for _, n := range sizes {
		names := []string{"allocations", "encoded size per entry"}
		for _, g := range goals {
			if g.sizeMax == 0 || n <= g.sizeMax {
				names = append(names, g.work)
			}
		}
		for _, name := range names {
			if !listed[fmt.Sprintf("%s, %d entries", name, n)] {
				t.Errorf("%s is not listed with %d entries", name, n)
			}
		}
	}
}

// Every store must find the same orderings. The first message of a key is newer than the stored
// clock. The second is then concurrent with the store's own write, or older if it was overtaken.
func TestStoresFindTheSameOrderings(t *testing.T) {
	for _, sets := range []int{1, 20} {
		traffic := newTraffic(50, sets, 3)
		want := 0
		arrived := make(map[int]int) // by key: the number of its newest message, plus one
		for _, m := range traffic.order {
			switch key := m / messagesPerKey; {
			case arrived[key] == 0:
				want += int(vectorclock.Before)
			case arrived[key] <= m:
				want += int(vectorclock.Concurrent)
			default:
				want += int(vectorclock.After)
			}
			arrived[m/messagesPerKey] = m + 1
		}

		for i, c := range storeContenders() {
			if got := c.open(traffic)(); got != want {
				t.Errorf("contender %d, %s, %d sets: the orderings add up to %d, want %d", i, c.name, sets, got, want)
			}
		}
	}
}

// Syncthing's counts are times, so it cannot take the tests of the other contenders.
func TestSyncthingMergesAndDecodes(t *testing.T) {
	var p syncthingCalls
	es := entries(5, rand.New(rand.NewPCG(seed, 0)))
	a, b := newClock[protocol.Vector](p, es), newClock[protocol.Vector](p, es)
	p.increment(a, es[0].actor, 0)
	p.increment(b, es[1].actor, 0)
	if got := p.compare(a, b); got != vectorclock.Concurrent {
		t.Errorf("two writers are %v, want concurrent", got)
	}

	merged, decoded := new(protocol.Vector), new(protocol.Vector)
	p.clone(merged, a)
	p.merge(merged, b)
	mustDecode(p.unmarshal(decoded, p.appendTo(nil, merged)))
	if got := [2]vectorclock.Ordering{p.compare(a, decoded), p.compare(decoded, b)}; got != [2]vectorclock.Ordering{vectorclock.Before, vectorclock.After} {
		t.Errorf("got the orderings %v with the decoded merge, want before and after", got)
	}
}
