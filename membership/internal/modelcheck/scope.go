package modelcheck

import (
	"slices"
)

// Scopes returns the scopes to check, which differ in their initial states and faults.
func Scopes() []Scope { return slices.Concat(ringScopes(), epochScopes(), seedScopes()) }

// seedScopes returns the scopes in which the only seed is out of the ring, and restarts beside a newcomer.
func seedScopes() []Scope {
	const a, b, c = 0, 1, 2
	scope := func(name string, exit Step) Scope {
		return Scope{
			Name: name, Begin: []Step{{Meet, b, a}}, May: []Step{exit, {Seek, b, a}, {Seek, c, a}}, Ops: 3,
			Falls: []Do{Restart, Restore, Forget}, Crash: 1, Seeded: true,
		}
	}
	return []Scope{
		scope("the only seed is removed", Step{Remove, b, a}),
		scope("the only seed is evicted", Step{Evict, b, a}),
		scope("the only seed leaves", Step{Leave, a, a}),
	}
}

// ringScopes returns the scopes without collections.
func ringScopes() []Scope {
	const a, b, c, d, e = 0, 1, 2, 3, 4
	pair, ring := []Step{{Meet, a, b}}, []Step{{Meet, a, b}, {Meet, c, a}}
	falls := []Do{Restart, Restore, Forget}
	return []Scope{
		{Name: "a ring, any operation and a crash", Begin: ring, May: anything(3), Ops: 1, Falls: falls, Crash: 1, Saves: 1},
		{Name: "a ring, any two operations", Begin: ring, May: anything(4), Ops: 2},
		{Name: "three nodes that meet", May: anything(3, Meet), Ops: 3},
		{Name: "three nodes that meet, and a crash", May: anything(3, Meet), Ops: 2, Falls: falls, Crash: 1},
		{Name: "three nodes, any two operations", May: anything(4), Ops: 2},
		{Name: "a ring and another node, any two operations", Begin: pair, May: anything(3), Ops: 2},
		{
			Name: "two rings that meet", Begin: []Step{{Meet, a, b}, {Insert, c, d}},
			May: []Step{{Meet, a, c}, {Meet, c, b}, {Remove, a, b}, {Update, c, d}, {Insert, b, d}, {Remove, c, d}}, Ops: 3,
		},
		{
			Name: "a node leaves, and meets others", Begin: pair,
			May: []Step{{Leave, a, a}, {Meet, a, c}}, Ops: 2, Falls: []Do{Restart}, Crash: 2, Apart: true,
		},
		{
			Name: "a node leaves, and begins a ring, twice", Begin: []Step{{Insert, b, a}},
			May: []Step{{Leave, a, a}, {Insert, a, c}, {Insert, a, d}}, Ops: 4, Apart: true, Policy: 1,
		},
		{Name: "eviction", Begin: ring, May: []Step{{Evict, a, b}, {Evict, b, a}, {Evict, c, a}, {Update, a, b}}, Ops: 2, Falls: falls, Crash: 1},
		{Name: "little room", Begin: ring, May: []Step{{Insert, a, d}, {Insert, b, e}, {Insert, c, d}, {Remove, a, d}}, Ops: 3, Room: 4},
		{Name: "a ring, any two operations and a crash", Begin: ring, May: anything(3), Ops: 2, Falls: falls, Crash: 1},
		{Name: "a ring, any operation and two crashes", Begin: ring, May: anything(3), Ops: 1, Falls: falls, Crash: 2, Saves: 1},
		{Name: "a ring, any three operations", Begin: ring, May: anything(3), Ops: 3},
		{Name: "a ring and another node, any three operations", Begin: pair, May: anything(4), Ops: 3},
	}
}

// epochScopes returns the scopes with collections.
func epochScopes() []Scope {
	const a, b, c, d, e = 0, 1, 2, 3, 4
	pair, ring := []Step{{Meet, a, b}}, []Step{{Meet, a, b}, {Meet, c, a}}
	falls := []Do{Restart, Restore, Forget}
	// The disks predate two evictions.
	aged := slices.Concat(ring, []Step{{Insert, a, d}, {Insert, b, e}, {Save, a, a}, {Save, b, b}, {Save, c, c}, {Evict, a, d}, {Evict, a, e}})
	return []Scope{
		{
			Name: "an eviction and its collection", Begin: []Step{{Meet, a, b}, {Insert, a, d}},
			May: []Step{{Evict, a, d}, {Evict, b, d}, {Update, b, d}, {Collect, a, d}, {Collect, b, d}, {Meet, c, b}}, Ops: 3, Falls: falls, Crash: 1,
		},
		{
			Name: "concurrent collections", Begin: aged,
			May: []Step{{Collect, a, d}, {Collect, a, e}, {Collect, b, e}, {Update, b, c}, {Insert, b, e}}, Ops: 3,
		},
		{
			Name: "an eviction between concurrent collections", Begin: aged,
			May: []Step{{Collect, a, d}, {Collect, b, e}, {Evict, a, b}, {Evict, a, c}, {Remove, b, a}, {Update, b, b}, {Meet, b, a}}, Ops: 5,
		},
		{
			Name: "disks from before a collection", Begin: slices.Concat(aged, []Step{{Collect, a, d}}),
			May: []Step{{Collect, a, e}, {Update, c, b}, {Remove, c, b}, {Evict, a, c}}, Ops: 2, Falls: falls, Crash: 2,
		},
		{
			Name: "disks from before two collections", Begin: slices.Concat(aged, []Step{{Collect, a, d}, {Collect, a, e}}),
			May: anything(4), Ops: 2, Falls: falls, Crash: 2,
		},
		{
			Name: "a member is collected, and returns", Begin: slices.Concat(ring, []Step{{Insert, a, d}, {Evict, a, d}}),
			May: []Step{{Leave, c, c}, {Evict, a, c}, {Collect, a, c}, {Collect, a, d}, {Meet, c, b}, {Insert, b, c}}, Ops: 4, Falls: falls, Crash: 1,
		},
		{
			Name: "two rings of different epochs", Begin: []Step{{Meet, a, b}, {Insert, a, d}, {Save, b, b}, {Evict, a, d}, {Collect, a, d}, {Insert, c, e}},
			May: []Step{{Meet, a, c}, {Meet, c, b}, {Meet, b, c}, {Remove, c, e}}, Ops: 3, Falls: []Do{Restore}, Crash: 1,
		},
		{
			Name:  "a ring adopts an epoch that is two collections later",
			Begin: []Step{{Meet, a, b}, {Insert, c, e}, {Evict, c, e}, {Collect, c, e}, {Insert, c, d}, {Evict, c, d}, {Collect, c, d}},
			May:   []Step{{Meet, a, c}, {Meet, c, b}, {Update, b, a}, {Insert, b, d}}, Ops: 3, Falls: []Do{Restart}, Crash: 1,
		},
		{
			Name: "a new ring merges with a disk from before two collections", Begin: slices.Concat(aged, []Step{{Collect, a, d}, {Collect, a, e}}),
			May: []Step{{Evict, a, c}, {Update, c, b}}, Ops: 2, Falls: []Do{Restore}, Crash: 1,
		},
		{
			Name: "an unrelated ring meets a disk from before two collections",
			Begin: slices.Concat(pair, []Step{
				{Insert, a, d}, {Insert, a, e}, {Save, b, b}, {Evict, a, d}, {Collect, a, d}, {Evict, a, e}, {Collect, a, e}, {Insert, c, c},
			}),
			May: []Step{{Meet, c, b}, {Meet, b, c}, {Insert, c, d}, {Update, c, b}}, Ops: 2, Falls: []Do{Restore}, Crash: 1,
		},
	}
}

// anything returns all commands of the given kinds on the first ids keys. Without kinds, it
// uses all except Evict, Collect and Seek.
func anything(ids int, kinds ...Do) (may []Step) {
	if len(kinds) == 0 {
		kinds = []Do{Insert, Update, Remove, Leave, Meet}
	}
	for i := range uint16(nodes) {
		for k := range uint16(ids) {
			for _, do := range kinds {
				needless := do == Leave && k != i || do == Meet && (k == i || k >= nodes) || do == Remove && k == i
				if !needless && !slices.Contains(may, Step{do, i, k}) {
					may = append(may, Step{do, i, k})
				}
			}
		}
	}
	return may
}
