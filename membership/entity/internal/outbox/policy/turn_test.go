package policy

import (
	"testing"
	"time"
)

func TestTurnExcludesLateRowsExceptTheFirst(t *testing.T) {
	const (
		alarm, message = true, false
		horizon        = 100 * time.Millisecond
	)
	tests := []struct {
		name string
		ran  []bool
		next bool
		late time.Duration
		want bool
	}{
		{"within the turn", []bool{message}, message, -1, false},
		{"at the horizon", []bool{message}, message, horizon, false},
		{"a second message beyond it", []bool{message}, message, horizon + 1, true},
		{"a second alarm beyond it", []bool{alarm}, alarm, horizon + 1, true},
		{"the first row", nil, message, time.Hour, false},
		{"the first message", []bool{alarm}, message, time.Hour, false},
		{"the first alarm", []bool{message}, alarm, time.Hour, false},
	}
	for _, tt := range tests {
		turn := Turn{Ends: time.Unix(1_700_000_000, 0)}
		for _, row := range tt.ran {
			turn.NoteRun(row)
		}
		if got := turn.Excludes(tt.next, turn.Ends.Add(tt.late), horizon); got != tt.want {
			t.Errorf("%s: Excludes = %t, want %t", tt.name, got, tt.want)
		}
	}
}
