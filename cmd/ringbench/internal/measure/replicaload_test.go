package measure

import (
	"math"
	"testing"
)

func TestZoneFloor(t *testing.T) {
	for _, tt := range []struct {
		name     string
		weights  []float64
		replicas int
		want     float64
	}{
		{"one zone", []float64{7}, 3, 1},
		{"one replica", []float64{1, 9}, 1, 1},
		{"equal zones", []float64{3, 3, 3}, 3, 1},
		{"a lone node holds every key", []float64{1, 3, 3}, 3, 7.0 / 3},
		{"further replicas dilute that", []float64{1, 3, 3}, 5, 7.0 / 5},
		{"a spare zone relieves it", []float64{1, 3, 3, 3}, 3, 1},
		{"a large zone holds only one replica", []float64{1, 1, 1, 9}, 3, 8.0 / 3},
	} {
		if got := zoneFloor(tt.weights, tt.replicas); math.Abs(got-tt.want) > 1e-12 {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
