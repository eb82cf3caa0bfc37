package work_test

import (
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver/internal/work"
)

const second = time.Second

func at(seconds int) time.Time { return time.Unix(int64(1000+seconds), 0) }

func now() time.Time { return at(0) }

func TestTreatmentOfEachKindOfFunction(t *testing.T) {
	tests := []struct {
		name             string
		f                work.Func
		awaited, bounded bool
	}{
		{"call", work.Func{OfCall: true}, false, true},
		{"cast", work.Func{}, true, true},
		{"timer", work.Func{Cause: work.Timer}, false, false},
		{"after a timer", work.Func{Cause: work.Timer.Next()}, true, false},
		{"long after a timer", work.Func{Cause: work.Timer.Next().Next()}, true, false},
		{"report", work.Func{Cause: work.Report}, true, true},
		{"report after a timer", work.Func{Cause: work.AfterTimer | work.Report}, true, false},
	}
	for _, tt := range tests {
		var l work.Ledger
		l.SetBound(1)
		l.Begin(&tt.f, at(0))
		awaited := l.StopWait(at(1), time.Time{}, 5*second) > 0
		if awaited != tt.awaited || l.IsFull() != tt.bounded {
			t.Errorf("%s: awaited %t, bounded %t", tt.name, awaited, l.IsFull())
		}

		l.End(&tt.f, now)
		if l.Awaited() != 0 || l.IsFull() || l.StopWait(at(1), time.Time{}, 5*second) != 0 {
			t.Errorf("%s: it still counts after its end", tt.name)
		}
	}
}

func TestStopWait(t *testing.T) {
	tests := []struct {
		name     string
		began    []int
		ends     int // index of a function that has ended, or -1
		promised time.Duration
		by       time.Time
		want     time.Duration
	}{
		{"the newest function decides", []int{0, 1, 2}, -1, 0, time.Time{}, 4 * second},
		{"the newest has ended", []int{0, 1, 2}, 2, 0, time.Time{}, 3 * second},
		{"one in the middle has ended", []int{0, 1, 2}, 1, 0, time.Time{}, 4 * second},
		{"all are too old", []int{-9}, -1, 0, time.Time{}, 0},
		{"a promise covers only earlier functions", []int{0, 2}, -1, 10 * second, time.Time{}, 7 * second},
		{"the stop's deadline precedes a promise", []int{0}, -1, 10 * second, at(4), second},
	}
	for _, tt := range tests {
		var l work.Ledger
		funcs := make([]work.Func, len(tt.began))
		for i, began := range tt.began {
			l.Begin(&funcs[i], at(began))
		}
		if tt.ends >= 0 {
			l.End(&funcs[tt.ends], now)
		}
		l.Promise(at(1), tt.promised)
		if got := l.StopWait(at(3), tt.by, 5*second); got != tt.want {
			t.Errorf("%s: StopWait = %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestLiftedFunctionsFreeNoLaterSlot(t *testing.T) {
	var l work.Ledger
	var hung, next work.Func
	l.SetBound(1)
	l.Begin(&hung, at(0))
	if wait := l.Lift(at(2), 5*second); wait != 3*second || !l.IsFull() {
		t.Errorf("an early Lift = %v, and full is %t", wait, l.IsFull())
	}
	if wait := l.Lift(at(5), 5*second); wait != 0 || l.IsFull() {
		t.Errorf("a late Lift = %v, and full is %t", wait, l.IsFull())
	}

	l.Begin(&next, at(5))
	l.End(&hung, now)
	if !l.IsFull() {
		t.Error("the end of a lifted function has freed the slot of another")
	}
}
