package store

import (
	"reflect"
	"testing"
	"time"
)

func TestDecode(t *testing.T) {
	now := time.Now().Truncate(time.Second)
	for _, tt := range []struct {
		name           string
		delay          time.Duration
		mark, attempts int
		status         Status
		crashes        int
	}{
		{"a new row", 0, 0, 0, StatusWaiting, 0},
		{"a backoff", 0, 123_456, 3, StatusFailed, 0},
		{"a lease", 0, 731_400, 1, StatusRunning, 0},
		{"the last lease", 0, 731_403, 2, StatusRunning, 3},
		{"just beyond the marks of leases", 0, 731_404, 1, StatusFailed, 0},
		{"an alarm whose time looks like a lease", 0, 731_403, 0, StatusWaiting, 0},
		{"a suspect", 0, 731_412, 0, StatusCrashed, 2},
		{"postponed", time.Hour, 731_430, 1, StatusPostponed, 0},
		{"parked", ParkDelay, 5, 3, StatusParked, 0},
		{"parked for its crashes", ParkDelay, 731_420, 1, StatusParked, MaxCrashes},
		{"such a row that was made due in SQL", 0, 731_420, 2, StatusFailed, 0},
		{"a distant alarm", ParkDelay, 0, 0, StatusWaiting, 0},
	} {
		due := now.Add(tt.delay + time.Duration(tt.mark)*time.Microsecond)
		row := Row{Due: due, Attempts: tt.attempts, Status: StatusBlocked, Crashes: 1, Error: "old", StatusDue: due}
		if got := Decode(row); !reflect.DeepEqual(got, row) {
			t.Errorf("%s: with current columns, got %+v", tt.name, got)
		}
		row.StatusDue = due.Add(-time.Second)
		if got := Decode(row); got.Status != tt.status || got.Crashes != tt.crashes || got.Error != "" {
			t.Errorf("%s: got %+v, want %q and %d crashes", tt.name, got, tt.status, tt.crashes)
		}
		if mark := MarkFor(tt.status, tt.crashes); mark != 0 && mark != tt.mark {
			t.Errorf("%s: MarkFor = %d, want %d", tt.name, mark, tt.mark)
		}
	}
}

func TestEncode(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change Change
		mark   int
		delay  time.Duration
	}{
		{"a lease", Change{Pos: NoPosition, Status: StatusRunning, Crashes: 2}, 731_402, 0},
		{"a backoff", Change{Pos: NoPosition, Status: StatusFailed}, 0, 0},
		{"a blocked suspect", Change{Pos: NoPosition, Status: StatusBlocked, Crashes: 1}, 731_411, 0},
		{"a long postponement", Change{Pos: NoPosition, Status: StatusPostponed}, 731_430, 0},
		{"a punctual postponement", Change{Pos: NoPosition, Status: StatusPostponed, Punctual: true}, 0, 0},
		{"a postponed row returns unstarted", Change{Pos: 7, Status: StatusPostponed}, 0, 0},
		{"a suspect returns unstarted", Change{Pos: 7, Status: StatusCrashed, Crashes: 3}, 731_413, 0},
		{"parked", Change{Pos: NoPosition, Status: StatusParked}, 0, ParkDelay},
		{"parked for its crashes", Change{Pos: NoPosition, Status: StatusParked, Crashes: MaxCrashes}, 731_420, ParkDelay},
	} {
		if got := Encode(tt.change); got.Mark != tt.mark || got.Delay != tt.delay {
			t.Errorf("%s: got the mark %d and the delay %v, want %d and %v", tt.name, got.Mark, got.Delay, tt.mark, tt.delay)
		}
	}
}

func TestIsFirstDue(t *testing.T) {
	created := time.Now()
	for delay, want := range map[time.Duration]bool{0: true, SendDelay: true, time.Microsecond: false, 10 * time.Second: false} {
		if got := IsFirstDue(created.Add(delay), created); got != want {
			t.Errorf("IsFirstDue = %t for a Due %v after Created, want %t", got, delay, want)
		}
	}
}

func TestNextLeaseEnd(t *testing.T) {
	for from, want := range map[int64]int64{0: 731_400, 731_400: 731_400, 731_403: 731_403, 731_404: 1_731_400} {
		if got := NextLeaseEnd(time.UnixMicro(from)).UnixMicro(); got != want {
			t.Errorf("NextLeaseEnd(%d) = %d, want %d", from, got, want)
		}
	}
}
