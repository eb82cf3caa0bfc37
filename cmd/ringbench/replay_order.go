package main

// This file decides in which order replay sends the requests of records with counts.

import (
	"cmp"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/replay"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/report"
)

// A replay without a bound mixes a large number of requests in pieces. There are enough of those for their size not to
// show in a window.
const (
	piecesPerRow         = 16
	minPieces, maxPieces = 1 << 20, 1 << 26
)

// arrange returns the requests in the order of their replay. If it has mixed them, it also returns a sentence
// that says so.
//
// A table of totals has no order, and its rows would look like bursts. Such a table has one row for each key, or
// for each key and time. The rows of any other input may be the runs of a real trace.
func (e *env) arrange(set *keys.Set, c replay.Config, nodes int, seed uint64) (_ *keys.Set, mixed string, _ error) {
	largest := set.LargestRecord()
	switch {
	case largest == 1:
		return set, "", nil
	case set.IsTotals():
		mixed = "the rows are totals per key, which have no order, so their requests were mixed"
	case !isBurst(largest, set.Len(), c, nodes):
		return set, "", nil
	case set.Timed() && 2*set.DistinctTimes() <= set.Records():
		mixed = "the rows are totals, so the requests of each time were mixed"
	default:
		e.note("warning: the rows are replayed in their order, so a count of %s is one burst; "+
			"if they are totals, --time-field must select their period, or be omitted if each key has one row", report.Group(largest))
		return set, "", nil
	}

	if c.Bound == 0 {
		return set.Mixed(seed, min(max(piecesPerRow*min(set.Records(), maxPieces), minPieces), maxPieces)), mixed, nil
	}
	if set.Len() > keys.MaxRecords {
		return nil, "", cli.Usagef("--bounded mixes the requests of a table one by one, and %s exceed the limit of %s; divide the counts by a common factor",
			report.Group(set.Len()), report.Group(keys.MaxRecords))
	}
	return set.Mixed(seed, keys.MaxRecords), mixed, nil
}

// isBurst reports whether so many consecutive requests for one key would show in the result. They do if they exceed a
// node's share of the requests in flight, or of a window that is measured in keys.
func isBurst(count, total int, c replay.Config, nodes int) bool {
	window := cmp.Or(c.Keys, total/10)
	fillsWindow := c.Span == 0 && window < total && count > window/nodes
	return fillsWindow || c.Bound > 0 && count > c.InFlight/nodes
}
