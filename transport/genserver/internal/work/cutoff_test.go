package work_test

import (
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver/internal/work"
)

func TestCutoff(t *testing.T) {
	const ms = time.Millisecond
	within := func(d time.Duration) work.Cutoff { return work.NewCutoff(at(0), at(0).Add(d)) }
	tests := []struct {
		name          string
		cutoff        work.Cutoff
		with, without time.Duration // an OnStop function
	}{
		{"a stop of 5 s", within(5 * second), 4 * second, 4900 * ms},
		{"a short stop", within(200 * ms), 160 * ms, 160 * ms},
		{"a child", within(5 * second).ForChild(), 4 * second, 4 * second},
		{"a later stop", within(5 * second).Min(within(10 * second)), 4 * second, 4900 * ms},
		{"an earlier stop", within(10 * second).Min(within(5 * second)), 4 * second, 4900 * ms},
		{"a second stop without a deadline", within(5 * second).Min(work.Cutoff{}), 4 * second, 4900 * ms},
		{"a first stop without a deadline", work.Cutoff{}.Min(within(5 * second)), 4 * second, 4900 * ms},
	}
	for _, tt := range tests {
		with, without := tt.cutoff.At(true).Sub(at(0)), tt.cutoff.At(false).Sub(at(0))
		if with != tt.with || without != tt.without {
			t.Errorf("%s: the wait ends after %v, or %v without OnStop; want %v and %v", tt.name, with, without, tt.with, tt.without)
		}
	}
	if none := (work.Cutoff{}).ForChild(); !none.At(true).IsZero() || !none.At(false).IsZero() {
		t.Errorf("a stop without a deadline has the cutoff %+v", none)
	}
}

func TestCutoffAdmitsTheTicksThatFit(t *testing.T) {
	stop := work.NewCutoff(at(0), at(50))
	tests := []struct {
		name   string
		cutoff work.Cutoff
		now    int
		takes  time.Duration
		want   bool
	}{
		{"no deadline", work.Cutoff{}, 99, time.Hour, true},
		{"before the last fifth", stop, 39, time.Hour, true},
		{"a short handler in the last fifth", stop, 45, 4 * second, true},
		{"an unknown handler in the last fifth", stop, 45, 0, false},
		{"a long handler in the last fifth", stop, 45, 5 * second, false},
	}
	for _, tt := range tests {
		if got := tt.cutoff.Fits(at(tt.now), tt.takes); got != tt.want {
			t.Errorf("%s: Fits = %t, want %t", tt.name, got, tt.want)
		}
	}
}
