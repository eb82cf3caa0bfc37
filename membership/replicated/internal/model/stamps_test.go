package model_test

// The mistakes in the stamps of tight views show only if a value, a late write and several passes meet in a rare order
// (rule 23). So this file has a much smaller model: one value and its tombstone, without nodes, links or requests.

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/record"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/rule"
)

const (
	alwaysLeaveOut   bug = "leave out records in a view that is not tight"
	noValueStamp     bug = "keep the stamp of a value that arrives in a tight view"
	noDeletionStamp  bug = "keep the stamp of a value that is deleted in a tight view"
	noTombstoneStamp bug = "keep the stamp of a tombstone that arrives in a tight view"
	noTakenStamps    bug = "leave out a record with its stamps"
	horizonAfterGap  bug = "advance Horizon to a tight view that is not the previous one"
)

func TestStampWalks(t *testing.T) {
	testenv.SkipUnderRace(t, "it runs in one goroutine")
	count := cmp.Or(*walkCount, testenv.Size[uint64](300, 20_000, 1_000_000))
	for seed := *firstWalk; seed < *firstWalk+count; seed++ {
		if !stampWalk(seed, noBug) {
			t.Fatalf("seed %d: guarantee 2, value returned", seed)
		}
	}
}

// See TestBugsAreFound for the seeds.
func TestStampBugsAreFound(t *testing.T) {
	testenv.SkipUnderRace(t, "it runs in one goroutine")
	for b, first := range map[bug]uint64{
		alwaysLeaveOut: 51, noValueStamp: 27044, noDeletionStamp: 573, noTombstoneStamp: 906, noTakenStamps: 5, horizonAfterGap: 118618,
	} {
		t.Run(string(b), func(t *testing.T) {
			const seeds = 200_000
			for seed := first; seed < first+seeds; seed++ {
				if !stampWalk(seed, b) {
					t.Logf("seed %d", seed)
					return
				}
			}
			t.Errorf("%d walks have not found the bug", seeds)
		})
	}
}

// A stampWorld holds the replicas of one key.
type stampWorld struct {
	*rand.Rand
	bug     bug
	view    view
	records []record.Record
	pulled  [][]bool // whether each replica has pulled from each other in the view
	room    []int    // the percentage of its growing writes that each replica can store

	late   record.Record // what a write has read, and may still send
	readIn uint64
	gone   bool // a majority has had the tombstone, so a Get may have reflected it
}

var oldDot, newDot = record.Dot{Actor: record.Actor{Nonce: 1}, Count: 1}, record.Dot{Actor: record.Actor{Nonce: 2}, Count: 1}

// stampWalk reports whether the old value has stayed away from each quorum, once it was deleted or replaced.
func stampWalk(seed uint64, b bug) bool {
	w := &stampWorld{Rand: rand.New(rand.NewPCG(seed, 3)), bug: b}
	value, deletion := record.Record{{Dot: oldDot, Stamp: 1, Value: []byte("old")}}, record.Record{{Dot: oldDot, Stamp: 1}}
	if w.IntN(2) == 0 {
		deletion = append(deletion, record.Cell{Dot: newDot, Stamp: 1, Value: []byte("new")})
	}
	w.records, w.room = []record.Record{deletion, value}, []int{100, 50}
	for range 1 + 2*w.IntN(2) {
		w.records, w.room = append(w.records, []record.Record{nil, nil, nil, value}[w.IntN(4)]), append(w.room, 5+w.IntN(40))
	}
	w.enter(view{number: 2, lastTight: uint64(2 * w.IntN(2))})

	for step := 0; step < 1000 && w.view.number < 9; step++ {
		w.step()
		majority := len(w.records)/2 + 1
		w.gone = w.gone || w.count(func(r record.Record) bool { return r.Covers(oldDot) && r.ValueOf(oldDot) == nil }) >= majority
		if r := w.read(); r.ValueOf(oldDot) != nil && (w.gone || r.Covers(newDot)) {
			return false
		}
	}
	return true
}

func (w *stampWorld) count(has func(record.Record) bool) (n int) {
	for _, r := range w.records {
		if has(r) {
			n++
		}
	}
	return n
}

func (w *stampWorld) enter(v view) {
	w.view, w.pulled = v, make([][]bool, len(w.records))
	for i := range w.records {
		w.pulled[i] = make([]bool, len(w.records))
		w.pulled[i][i] = true
		w.records[i] = mergeIn(&v, w.bug, w.records[i], nil)
	}
}

// read returns the merge of some majority.
func (w *stampWorld) read() (r record.Record) {
	for _, i := range w.Perm(len(w.records))[:len(w.records)/2+1] {
		r = mergeIn(&view{}, noBug, r, w.records[i])
	}
	return r
}

func (w *stampWorld) step() {
	i := w.IntN(len(w.records))
	switch n := w.IntN(100); {
	case n < 70:
		if source := w.IntN(len(w.records)); !w.pulled[i][source] {
			w.pulled[i][source] = w.store(i, w.records[source], true)
		}
	case n < 78 && (w.late.ValueOf(oldDot) == nil || w.view.synced > w.readIn || n == 70):
		w.late, w.readIn = w.read(), w.view.number
	case n < 88 && w.view.synced <= w.readIn: // rule 8
		sent := slices.Clone(w.late)
		sent.Restamp(w.readIn, w.view.number)
		w.store(i, sent, false)
	case n == 88 && w.IntN(4) == 0: // a handoff or a repair replaces a replica
		w.records[i] = w.read()
		next := w.view
		next.number++
		w.enter(next)
	case n > 88:
		w.lead()
	}
}

// store reports whether a replica has stored a record, or as much of it as a pass needs.
func (w *stampWorld) store(i int, other record.Record, pulled bool) bool {
	own := slices.Clone(w.records[i])
	merged := mergeIn(&w.view, w.bug, own, other)
	if len(merged) <= len(own) || w.IntN(100) < w.room[i] {
		w.records[i] = merged
		return true
	}
	if !pulled || !w.view.tight() && w.bug != alwaysLeaveOut {
		return false
	}
	if w.bug != noTakenStamps {
		own.TakeStamps(merged)
	}
	w.records[i] = own
	return true
}

func (w *stampWorld) lead() {
	v := w.view
	facts := rule.View{Number: v.number, Synced: v.synced, Horizon: v.horizon, LastTight: v.lastTight, Steady: true, Expired: true}
	full := w.IntN(8) > 0
	for _, sources := range w.pulled {
		facts.Replicas = append(facts.Replicas, rule.Replica{Serves: true, Passed: !slices.Contains(sources, false), Unsynced: true, Failing: full, Full: full})
	}
	verdict := rule.Next(facts)
	if w.bug == horizonAfterGap && verdict.Synced != v.synced {
		verdict.Horizon = v.synced
	}
	if verdict.Due {
		w.enter(view{number: v.number + 1, synced: verdict.Synced, horizon: verdict.Horizon, lastTight: verdict.LastTight})
	}
}

// mergeIn returns what a replica stores in v when it merges another record into its own.
func mergeIn(v *view, b bug, own, other record.Record) record.Record {
	r := slices.Clone(own)
	if err := r.Merge(other.Encode()); err != nil {
		panic(err)
	}
	if v.tight() {
		unstamped := slices.Clone(r)
		r.StampChanges(own, v.number)
		for i, c := range r {
			hadValue := own.ValueOf(c.Dot) != nil
			switch {
			case b == noValueStamp && c.Value != nil,
				b == noDeletionStamp && hadValue && len(r) == len(own),
				b == noTombstoneStamp && c.Value == nil && !hadValue:
				r[i] = unstamped[i]
			}
		}
	}
	r.Reclaim(v.horizon)
	return r
}
