package work_test

import (
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver/internal/work"
)

func TestDrainWaitsForErrands(t *testing.T) {
	window := &work.Window{BegunBy: at(0), MaxAge: 10 * second}
	tests := []struct {
		name        string
		began, hops int
		want        time.Duration
	}{
		{"a young errand", -1, 9, 20 * second},
		{"one that began after the drain", 1, 0, 0},
		{"an old, short one", -60, 3, second},
		{"an old loop", -60, 4, 0},
	}
	for _, tt := range tests {
		f := work.Func{Errand: &work.Errand{Began: at(tt.began)}}
		for range tt.hops {
			f.Errand = f.Errand.Next()
		}
		var l work.Ledger
		l.Begin(&f, at(2))
		if got := l.Remaining(at(2), at(2), 20*second, window); got != tt.want {
			t.Errorf("%s: Remaining = %v, want %v", tt.name, got, tt.want)
		}
	}
}
