package entity

import (
	"testing"

	"github.com/clusterluck/clusterluck/bench/internal/report"
)

func TestTrialJudgesGoals(t *testing.T) {
	ours, theirs := []outcome{{medianLatency: 6e6}}, []outcome{{medianLatency: 2e6}}
	tests := []struct {
		name  string
		bound bound
		limit float64
		ours  []outcome
		want  report.Status
	}{
		{"no goal", unbounded, 0, ours, report.Shown},
		{"at the least ratio", minRatio, 3, ours, report.Met},
		{"below the least ratio", minRatio, 4, ours, report.Missed},
		{"at the greatest ratio", maxRatio, 3, ours, report.Met},
		{"above the greatest ratio", maxRatio, 2, ours, report.Missed},
		{"at a limit in milliseconds", maxValue, 6, ours, report.Met},
		{"zero is a limit", maxValue, 0, ours, report.Missed},
		{"refused, with a ratio", maxRatio, 3, nil, report.Missed},
		{"refused, with a limit", maxValue, 6, nil, report.Missed},
	}
	for _, tt := range tests {
		row := trial{}.row(goal{medianLatency, tt.bound, tt.limit}, tt.ours, theirs)
		if row.Status != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, row.Status, tt.want)
		}
	}
}
