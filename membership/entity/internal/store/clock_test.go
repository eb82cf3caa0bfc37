package store

import (
	"testing"
	"time"
)

func TestClockOffsetIgnoresNoise(t *testing.T) {
	const ms = time.Millisecond
	var c Clock
	host := time.Unix(1e9, 0)
	for _, step := range []struct {
		name        string
		ahead, want time.Duration
	}{
		{"within the tolerance", 999 * ms, 0},
		{"at the tolerance", 1000 * ms, 1000 * ms},
		{"noise", 1200 * ms, 1000 * ms},
		{"slightly within the tolerance again", 600 * ms, 600 * ms},
		{"corrected", 400 * ms, 0},
		{"behind", -time.Hour, -time.Hour},
	} {
		c.apply(sample{now: host.Add(step.ahead), began: host.Add(-100 * ms), ended: host.Add(100 * ms)})
		if got := c.Offset(); got != step.want {
			t.Errorf("%s: Offset = %v, want %v", step.name, got, step.want)
		}
	}
}

func TestClockCorrectsAlarms(t *testing.T) {
	const at AlarmTime = 100e6
	late := Backlog{LateAlarms: 2, OldestAlarm: 5 * time.Second}
	for _, tt := range []struct {
		offset  time.Duration
		stored  AlarmTime
		backlog Backlog
	}{
		{0, at, late},
		{-3 * time.Second, at - 3e6, late},
		{3 * time.Second, at, Backlog{LateAlarms: 2, OldestAlarm: 2 * time.Second}},
		{time.Minute, at, Backlog{}},
	} {
		var c Clock
		c.offset.Store(int64(tt.offset))
		if got, none := c.storedAlarm(at), c.storedAlarm(0); got != tt.stored || none != 0 {
			t.Errorf("offset %v: stored the alarms %d and %d, want %d and 0", tt.offset, got, none, tt.stored)
		}
		if got := c.correct(late); got != tt.backlog {
			t.Errorf("offset %v: got %+v, want %+v", tt.offset, got, tt.backlog)
		}
	}
}

func TestAlarmTimeOf(t *testing.T) {
	for _, tt := range []struct {
		name string
		time time.Time
		want AlarmTime
	}{
		{"no alarm", time.Time{}, 0},
		{"exact", time.Unix(1, 1000), 1_000_001},
		{"rounded up", time.Unix(1, 1), 1_000_001},
		{"the epoch is an alarm", time.Unix(0, 0), 1},
		{"before the epoch", time.Unix(-5, 0), 1},
		{"after the year 9999", time.Unix(1<<60, 0), 253402300799e6},
	} {
		if got := AlarmTimeOf(tt.time); got != tt.want {
			t.Errorf("%s: got %d, want %d", tt.name, got, tt.want)
		}
	}
}
