package transport

import "testing"

func TestOnlySmallBatchesAreWorthAYield(t *testing.T) {
	of := func(lane, size int) *batch {
		b := new(batch)
		b.lanes[lane] = make([]byte, size)
		return b
	}
	for _, tt := range []struct {
		name       string
		done, next *batch
		want       bool
	}{
		{"nothing", nil, nil, true},
		{"a first reply", nil, of(laneNormal, 100), true},
		{"just below the limit", of(laneNormal, bufferedMax/2), of(laneNormal, bufferedMax/2-1), true},
		{"at the limit", of(laneNormal, bufferedMax/2), of(laneNormal, bufferedMax/2), false},
		{"a transfer whose sender has yet to run", of(laneBulk, bufferedMax), nil, false},
	} {
		o := outbox{fill: tt.next}
		if got := o.isTrickling(tt.done); got != tt.want {
			t.Errorf("%s: isTrickling = %t, want %t", tt.name, got, tt.want)
		}
	}
}
