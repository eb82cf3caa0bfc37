package ring

import (
	"fmt"
	"slices"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/peer"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/hashring"
)

// batchKeys is the number of keys in one batch lookup.
const batchKeys = 256

// cacheBound is the slowdown of single lookups, relative to a small ring, from which they mostly wait for memory.
const cacheBound = 3.5

// batch compares a batch lookup with a loop over Owner that fills the same slice. A batch gains by
// overlapping cache misses, so a goal above 1 applies only on a processor whose cache the ring exceeds.
func (b *bench) batch(n int, times float64) report.Work {
	name := fmt.Sprintf("batch of %d, per key, %s nodes", batchKeys, size(n))
	run := func() ([]report.Row, error) {
		f, err := b.some(n, peer.OurRing)
		if err != nil {
			return nil, err
		}
		contenders := batchContenders(f.ours().R)
		if times > 1 {
			small, err := b.some(10, peer.OurRing)
			if err != nil {
				return nil, err
			}
			contenders = append(contenders, measure.Contender{Name: "Owner in a loop, 10 nodes", Run: batchContenders(small.ours().R)[1].Run})
		}

		all := measure.Lookups(b.lookups(), b.keys(), contenders)
		row := report.NewRow(name, "ns")
		for _, s := range all {
			row.Add("ours", "", s)
		}
		goal := times
		if times > 1 && all[1].Median() < cacheBound*all[2].Median() {
			goal, row.Note = 1, "the ring mostly fits in this processor's cache"
		}
		row.Against(goal, all[0], all[1:2])
		return []report.Row{row}, nil
	}

	listed := report.Speedup(times)
	if times > 1 {
		listed += " if the ring exceeds the processor's cache, otherwise " + report.Speedup(1)
	}
	return report.Work{Name: name, Run: run, Goals: []string{listed}, Table: variantsTable}
}

// batchContenders returns the batch lookup and the loop over Owner. Both return the
// total length of the owners' IDs.
func batchContenders(r *hashring.Ring) []measure.Contender {
	chunked := func(lookup func(dst, keys []string) []string) func([]string) int {
		dst := make([]string, 0, batchKeys)
		return func(keys []string) (sum int) {
			for chunk := range slices.Chunk(keys, batchKeys) {
				for _, id := range lookup(dst, chunk) {
					sum += len(id)
				}
			}
			return sum
		}
	}
	return []measure.Contender{
		{Name: "AppendOwnerBatch", Run: chunked(r.AppendOwnerBatch)},
		{Name: "Owner in a loop", Run: chunked(func(dst, keys []string) []string {
			for _, k := range keys {
				id, _ := r.Owner(k)
				dst = append(dst, id)
			}
			return dst
		})},
	}
}
