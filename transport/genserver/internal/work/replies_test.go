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
		late        bool
	}{
		{"canceled at the deadline", 3, 2, 1000, true},
		{"somewhat before it", 3, 2, 901, true},
		{"with ample time left", 3, 2, 900, false},
		{"answered before the first record", 3, 0, 1000, false},
		{"the oldest record", 300, 45, 500, false},
		{"forgotten", 300, 44, 500, true},
	}
	for _, tt := range tests {
		var replies work.Replies[int]
		for i := range tt.added {
			replies.Add(i+1, deadline, budget)
		}
		if got := replies.WasLate(tt.call, tt.now); got != tt.late {
			t.Errorf("%s: WasLate = %t", tt.name, got)
		}
	}
}
