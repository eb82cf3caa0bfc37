package entity

import (
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// activeMemoryWork measures the resident memory of an active entity without Init, after one local call.
// The limit is in kB.
func activeMemoryWork(count int, limit float64) report.Work {
	name := fmt.Sprintf("active entity, %d keys", count)
	run := func() ([]report.Row, error) {
		c := newCluster()
		defer c.close()
		if err := c.startHosts(counterKind(true, nil), "a"); err != nil {
			return nil, err
		}
		n := c.nodes[0]
		keys := n.ownedKeys(count + 1)

		// The first call waits for the host, and sets up what all entities share.
		if _, err := addMethod.Call(c.ctx, n.Cluster, keys[0], 1); err != nil {
			return nil, err
		}
		before := measure.Resident()
		for _, key := range keys[1:] {
			if _, err := addMethod.Call(c.ctx, n.Cluster, key, 1); err != nil {
				return nil, err
			}
		}
		after := measure.Resident()
		if active := n.host.Stats().Active; active != len(keys) {
			return nil, fmt.Errorf("%d entities are active, want %d", active, len(keys))
		}

		r := report.NewRow(name+": resident memory", "kB")
		if after == 0 {
			r.Status, r.Note = report.Skipped, "this system does not report resident memory"
		} else {
			r.Below(limit, float64(after-before)/1e3/float64(count))
		}
		return []report.Row{r}, nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{fmt.Sprintf("resident memory: ours <= %g kB", limit)}}
}

// memoryWork measures the heap that a dormant entity needs in addition to its encoded state.
func memoryWork(count int, limit float64) report.Work {
	const size = 100
	name := fmt.Sprintf("dormant entity, %d keys", count)
	run := func() ([]report.Row, error) {
		encoded, err := wire.Marshal(state{Data: make([]byte, size)})
		if err != nil {
			return nil, err
		}
		c := newCluster()
		defer c.close()
		k := newKind()
		k.MaxActive, k.Idle = 100, time.Second
		if err := c.startHosts(k, "a"); err != nil {
			return nil, err
		}
		n := c.nodes[0]
		before := measure.Heap()
		// The keys are garbage afterward, unless the host refers to them.
		if err := c.fill(n, n.ownedKeys(count), 0, size); err != nil {
			return nil, err
		}
		if err := c.await("all entities to be dormant", func() bool { return n.host.Stats().Dormant == count }); err != nil {
			return nil, err
		}
		perKey := float64(measure.Heap()-before) / float64(count)
		r := report.NewRow(name+": heap beyond the encoded state", "B")
		r.Below(limit, perKey-float64(len(encoded)))
		r.Note = fmt.Sprintf("%.0f B in all, for an encoded state of %d B", perKey, len(encoded))
		return []report.Row{r}, nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{fmt.Sprintf("heap beyond the encoded state: ours <= %g B", limit)}}
}
