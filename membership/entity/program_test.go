package entity

import (
	"strings"
	"testing"
)

// A host looks for the alarm of each state that it receives, so a copy here slows every drain.
func TestAlarmOfCopiesNoStateWithoutAlarms(t *testing.T) {
	var p program[[]byte]
	state := strings.Repeat("x", 1000)
	if n := testing.AllocsPerRun(100, func() { p.AlarmOf("key", state, "") }); n > 0 {
		t.Errorf("got %v allocations, want none", n)
	}
}
