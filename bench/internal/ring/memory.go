package ring

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/clusterluck/clusterluck/bench/internal/peer"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/hashring"
)

// HotBytes returns the size of the part of a snapshot that lookups read: the buckets' cache lines and the bitmap of stale ones.
// Package hashring does not export that, so HotBytes uses reflection, and fails if the layout has changed.
func HotBytes(s *hashring.Snapshot) (int, error) {
	index := reflect.ValueOf(s).Elem()
	for _, name := range []string{"table", "index"} {
		if index = index.FieldByName(name); !index.IsValid() {
			return 0, errors.New("hashring.Snapshot has no field table.index any more: adapt HotBytes")
		}
	}
	lines, stale := index.FieldByName("lines"), index.FieldByName("stale")
	if lines.Kind() != reflect.Slice || stale.Kind() != reflect.Slice {
		return 0, errors.New("the index of hashring.Snapshot has no lines or stale any more: adapt HotBytes")
	}
	if lines.Len() == 0 {
		return 0, errors.New("the ring has no lines: its lookups read all of it")
	}
	return lines.Len()*int(lines.Type().Elem().Size()) + stale.Len()*int(stale.Type().Elem().Size()), nil
}

// memory compares the heap per node of the built placements, whose numbers of points differ. It also reports how much of ours
// lookups read.
func (b *bench) memory() report.Work {
	const name, n, limit, hotLimit = "memory per node, 1000 nodes", 1000, 15 * points, 7
	run := func() ([]report.Row, error) {
		f, err := b.of(n)
		if err != nil {
			return nil, err
		}
		snap := f.ours().R.Snapshot()
		row := report.NewRow(name, "B")
		least := report.None()
		for _, m := range f.members {
			if m.pl == nil {
				continue
			}
			each := float64(m.bytes) / n
			row.AddExact(m.Name, m.Kind.String(), m.Note, each)
			switch v := report.Num(each); {
			case m.Kind == peer.Ours:
				row.Below(limit, each)
			case m.Kind == peer.Ring && (least.None() || v < least):
				row.Rival, row.RivalValue, least = m.Name, v, v
			}
		}
		row.Note = fmt.Sprintf("growth of the live heap during the build, excluding IDs; Snapshot.MemoryBytes reports %d B", snap.MemoryBytes()/n)

		hot, err := HotBytes(snap)
		if err != nil {
			return nil, err
		}
		part := report.NewRow("hot memory per point, 1000 nodes", "B")
		part.Below(hotLimit, float64(hot)/float64(snap.Points()))
		part.Note = "the lookup index, excluding node IDs"
		return []report.Row{row, part}, nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{
		fmt.Sprintf("ours <= %d B", limit), fmt.Sprintf("hot part <= %d B per point", hotLimit)}}
}
