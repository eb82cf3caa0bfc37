package soak

import (
	"context"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/stage"
)

// A memory holds the RSS of each process, sampled once a second.
type memory struct{ samples [][]uint64 }

func (m *memory) watch(ctx context.Context, nodes []*stage.Node) {
	for cli.Wait(ctx, time.Second) == nil {
		var now []uint64
		for _, n := range nodes {
			if _, rss := n.Usage(); rss > 0 {
				now = append(now, rss)
			}
		}
		m.samples = append(m.samples, now)
	}
}

// compare returns the median RSS of a node in the second minute and in the last, or zeros
// if the run was shorter than four minutes. It uses the median because a node that has
// just restarted uses less.
func (m *memory) compare() (early, late uint64) {
	const minute = 60
	if len(m.samples) < 4*minute-5 {
		return 0, 0
	}
	return median(m.samples[minute : 2*minute]), median(m.samples[len(m.samples)-minute:])
}

func median(samples [][]uint64) uint64 {
	all := slices.Concat(samples...)
	slices.Sort(all)
	if len(all) == 0 {
		return 0
	}
	return all[len(all)/2]
}
