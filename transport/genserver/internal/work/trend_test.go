package work_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/transport/genserver/internal/work"
)

func TestTrend(t *testing.T) {
	// In each of its samples, a phase has so many functions begin and end.
	type phase struct{ samples, begun, ended int }
	tests := []struct {
		name   string
		phases []phase
		steady bool
	}{
		{"one sample", nil, true},
		{"each function is replaced", []phase{{200, 5, 5}}, true},
		{"their number varies", []phase{{200, 5, 5}, {10, 6, 4}}, true},
		{"a quick rise", []phase{{200, 5, 5}, {5, 20, 5}}, false},
		{"a slow rise, at first", []phase{{15, 110, 100}}, true},
		{"a slow rise, later", []phase{{60, 110, 100}}, false},
		{"a burst that is worked off", []phase{{10, 0, 1}}, false},
		{"a rise that has ended long ago", []phase{{5, 100, 5}, {120, 5, 5}}, true},
	}
	for _, tt := range tests {
		var trend work.Trend
		running, ended := 150, uint64(1)
		trend.Observe(running, ended)
		for _, p := range tt.phases {
			for range p.samples {
				running += p.begun - p.ended
				ended += uint64(p.ended)
				trend.Observe(running, ended)
			}
		}
		if got := trend.IsSteady(); got != tt.steady {
			t.Errorf("%s: IsSteady = %t", tt.name, got)
		}

		// The count of the ended functions falls only in a restart.
		trend.Observe(running+1000, 0)
		if !trend.IsSteady() {
			t.Errorf("%s: the samples have outlasted a restart", tt.name)
		}
	}
}
