package report_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/bench/internal/report"
)

func TestOnlyARowBeyondItsFloorFails(t *testing.T) {
	faster, slower := report.MinRatio("r", 3), report.MaxRatio("r", 2)
	for _, tt := range []struct {
		name  string
		goal  report.Target
		limit float64
		value report.Num
		floor string
		want  report.Status
	}{
		{"at the goal", faster, 0, 3, ">= 2x", report.Met},
		{"at the floor", faster, 0, 2, ">= 2x", report.Missed},
		{"below the floor", faster, 0, 1.9, ">= 2x", report.Failed},
		{"a floor of its own", faster, 1, 1.9, ">= 1x", report.Missed},
		{"no value", faster, 0, report.None(), ">= 2x", report.Failed},
		{"at an upper limit", slower, 0, 3, "<= 3x", report.Missed},
		{"above an upper limit", slower, 0, 3.1, "<= 3x", report.Failed},
		{"a rate has slack", report.MinRate(30, "MB/s"), 0, 25, ">= 20 MB/s", report.Missed},
		{"a time has slack", report.MaxValue(10, "ms"), 0, 11, "<= 15 ms", report.Missed},
		{"a size has none", report.MaxValue(10, "B"), 0, 11, "<= 10 B", report.Failed},
	} {
		r := report.NewRow(tt.name, "")
		r.Check(tt.goal, tt.value)
		r.CheckFloor(tt.limit)
		if r.Floor != tt.floor || r.Status != tt.want {
			t.Errorf("%s: got the floor %q and the status %q, want %q and %q", tt.name, r.Floor, r.Status, tt.floor, tt.want)
		}
	}
}
