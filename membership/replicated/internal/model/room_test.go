package model_test

// This file adds disks without room, and disks that lose their logs (rules 14 and 23). A disk without room stores its
// state and all that adds no data, whereas a full one stores nothing.

import (
	"cmp"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/record"
)

const (
	neverTight bug = "wait for room before any reclamation"
	cleanStop  bug = "take missing logs for a clean stop"
)

func TestRoomWalks(t *testing.T) {
	testenv.SkipUnderRace(t, "it runs in one goroutine")
	var trace func(string, ...any)
	if *traceWalk {
		trace = t.Logf
	}
	var sum totals
	count := cmp.Or(*walkCount, testenv.Size[uint64](20, 2_000, 100_000))
	for seed := *firstWalk; seed < *firstWalk+count; seed++ {
		if failure := roomWalk(seed, noBug, &sum, trace); failure != "" {
			t.Errorf("seed %d: %s", seed, failure)
		}
	}
	t.Logf("%d walks: %+v", count, sum)
	if count >= 20 && (sum.leftOut < int(count) || sum.lostLogs == 0) {
		t.Error("the walks have exercised too little to show anything")
	}
}

// See TestBugsAreFound for the seeds.
func TestRoomBugsAreFound(t *testing.T) {
	testenv.SkipUnderRace(t, "it runs in one goroutine")
	for b, first := range map[bug]uint64{neverTight: 2, cleanStop: 79} {
		t.Run(string(b), func(t *testing.T) {
			const seeds = 5_000
			for seed := first; seed < first+seeds; seed++ {
				failure := roomWalk(seed, b, new(totals), nil)
				if failure != "" && strings.HasPrefix(failure, "liveness") == (b == neverTight) {
					t.Logf("seed %d: %s", seed, failure)
					return
				}
			}
			t.Errorf("%d walks have not found the bug", seeds)
		})
	}
}

func roomWalk(seed uint64, b bug, sum *totals, trace func(string, ...any)) string {
	w := newWorld(seed, b, sum, trace)
	w.scarce, w.viewTime = true, 0

	// The other faults hold reclamation back, so most walks have few of them.
	if w.chance(.7) {
		w.faults, w.undoWrite, w.harmWrite = pick(w, nil, []func(*node){w.changeRing}, []func(*node){w.pause}), 0, 0
	}
	if w.chance(.2) {
		w.faults = append(w.faults, w.loseLogs)
	}
	if len(w.faults) > 0 {
		w.every(w.faultGap, func() { pick(w, w.faults...)(w.anyNode()) })
	}

	longest := pick(w, 10, 40, 300)
	w.every(max(1, longest/pick(w, 4, 10)), func() { w.anyNode().noRoomUntil = w.now + w.rng.IntN(2*longest) })
	w.every(w.opGap, w.randomRequest)
	w.every(60, func() { w.backUp(w.anyNode()) })
	w.runUntil(faultTime, func() bool { return false })
	if w.failure == "" {
		w.finish()
	}
	return w.failure
}

// missWrites leaves one disk without room for good, and then writes each key.
func (w *world) missWrites() {
	w.anyNode().noRoomUntil = 1 << 30
	for k := range keys {
		w.anyNode().process.write(k, &version{}, false, true)
	}
	w.runUntil(100, func() bool { return false })
}

func (p *process) lacksRoom() bool { return p.now < p.nodes[p.self].noRoomUntil }

// addsData reports whether r has more cells or values than the stored record of a key.
func (p *process) addsData(key int, r record.Record) bool {
	stored := decode(p.d.records[key])
	return len(r) > len(stored) || len(r.Values()) > len(stored.Values())
}

func decode(data []byte) (r record.Record) {
	if err := r.Merge(data); err != nil {
		panic(err)
	}
	return r
}

// merge returns the merge of the stored record of a key and another one.
func (p *process) merge(key int, data []byte) record.Record {
	return mergeIn(p.view, p.bug, decode(p.d.records[key]), decode(data))
}

// storePulled reports whether the disk has stored a pulled record, or as much of it as the pass needs.
func (p *process) storePulled(key int, data []byte) bool {
	r := p.merge(key, data)
	if p.store(key, r) {
		return true
	}
	if !p.view.tight() || !p.lacksRoom() {
		return false
	}

	p.log("n%d leaves out a record of key %d", p.self, key)
	p.leftOut++
	p.incomplete = p.view
	own := decode(p.d.records[key])
	own.TakeStamps(r)
	return p.store(key, own)
}

// loseLogs takes a disk back to any earlier moment. Unlike a restore, that needs no witness to be detected.
func (w *world) loseLogs(n *node) {
	if len(n.backups) == 0 || !w.expendable(n) {
		return
	}
	b := n.backups[w.rng.IntN(len(n.backups))]
	if b.id != n.disk.id {
		return
	}
	w.lostLogs++
	b.lost = w.bug != cleanStop
	w.mount(n, b)
	n.restoring = false

	// The power fails everywhere, so the others forget their latest marks.
	for _, other := range w.nodes {
		w.stop(other, w.long())
	}
}
