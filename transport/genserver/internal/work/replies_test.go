package work_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/transport/genserver/internal/work"
)

func TestReplies(t *testing.T) {
	const deadline, budget = 1000, 800
	tests := []struct {
		name        string
		added, call int // the calls count from 1
		now         int64
		stale, late bool
	}{
		{"canceled at the deadline", 3, 2, 1000, true, true},
		{"somewhat before it", 3, 2, 901, true, true},
		{"with ample time left", 3, 2, 900, true, false},
		{"within half of its time", 3, 2, 600, false, false},
		{"answered before the first record", 3, 0, 1000, false, false},
		{"the oldest record", 300, 45, 500, false, false},
		{"forgotten", 300, 44, 500, true, true},
	}
	for _, tt := range tests {
		var replies work.Replies[int]
		for i := range tt.added {
			replies.Add(i+1, deadline, budget)
		}
		if stale, late := replies.Judge(tt.call, tt.now); stale != tt.stale || late != tt.late {
			t.Errorf("%s: Judge = %t, %t", tt.name, stale, late)
		}
	}
}
