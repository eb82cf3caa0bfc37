package replicated

import (
	"io/fs"
	"math"
	"path/filepath"

	"github.com/prometheus/procfs"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
)

// footprintRows returns the files and the memory of an average member, if the system shows them.
func (all clusters) footprintRows() (rows []report.Row) {
	for _, f := range []struct {
		name  string
		bytes func(*cluster) float64
	}{{"files of a member", (*cluster).fileBytes}, {"memory of a member", (*cluster).memoryBytes}} {
		series := make(map[string]measure.Series)
		for _, c := range all {
			series[c.contender] = measure.Series{Name: c.contender, Samples: []float64{f.bytes(c) / members / 1e6}}
		}
		if math.IsNaN(series[etcd].Median()) {
			continue
		}
		for _, storage := range storages {
			rows = append(rows, newRow(f.name, "MB", series[storage], series[etcd]))
		}
	}
	return rows
}

// fileBytes omits the files that a member removes meanwhile.
func (c *cluster) fileBytes() (total float64) {
	_ = filepath.WalkDir(c.dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil
		}
		if info, err := entry.Info(); err == nil {
			total += float64(info.Size())
		}
		return nil
	})
	return total
}

// memoryBytes returns the anonymous resident memory, which excludes the mapped files.
func (c *cluster) memoryBytes() (total float64) {
	for _, child := range c.processes {
		p, err := procfs.NewProc(child.PID())
		if err != nil {
			return math.NaN()
		}
		status, err := p.NewStatus()
		if err != nil {
			return math.NaN()
		}
		total += float64(status.RssAnon)
	}
	return total
}
