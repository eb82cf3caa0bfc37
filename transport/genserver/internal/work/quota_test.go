package work_test

import (
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver/internal/work"
)

// For 30 s, a cast arrives every 50 ms.
func TestQuota(t *testing.T) {
	const ms, casts = time.Millisecond, 600
	tests := []struct {
		name           string
		stop, begins   time.Duration
		handler, first time.Duration // the time of each message, and of the first
		longest        int           // the longest queue, or up to 3 more
		refuses        bool
	}{
		{"the server keeps up", 4 * second, 0, 40 * ms, 40 * ms, 0, false},
		{"one slow handler", 4 * second, 0, ms, 9 * second, 180, false},
		{"the queue fits the stop", 10 * second, 0, 100 * ms, 100 * ms, 94, true},
		{"or a child's shorter limit", 4 * second, 0, 100 * ms, 100 * ms, 38, true},
		{"plus the time until the stop", 4 * second, 10 * second, 100 * ms, 100 * ms, 67, true},
		{"but at most the limit", 4 * second, time.Hour, 100 * ms, 100 * ms, 94, true},
	}
	for _, tt := range tests {
		q := work.Quota{Begins: at(0).Add(tt.begins), Stop: tt.stop, Limit: 10 * second}
		admitted, taken, longest := 0, 0, 0
		free := at(0) // when the running handler returns

		for i := range casts {
			now := at(0).Add(time.Duration(i) * 50 * ms)
			for taken < admitted && !free.After(now) {
				taken++
				free = free.Add(tt.handler)
			}
			if !q.Admit(now, uint64(taken), admitted-taken) {
				continue
			}

			admitted++
			if !free.After(now) { // the server is idle
				taken++
				free = now.Add(tt.handler)
				if taken == 1 {
					free = now.Add(tt.first)
				}
			}
			longest = max(longest, admitted-taken)
		}

		if refuses := admitted < casts; longest > tt.longest || longest < tt.longest-3 || refuses != tt.refuses {
			t.Errorf("%s: %d casts were admitted, and the longest queue had %d", tt.name, admitted, longest)
		}

		queued := time.Duration(admitted-taken) * tt.handler
		if got := q.Exceeded(at(30), uint64(taken)); tt.refuses && got != (queued > tt.stop) {
			t.Errorf("%s: Exceeded = %t with a queue of %v", tt.name, got, queued)
		}
		if q.Exceeded(at(60), uint64(admitted)) {
			t.Errorf("%s: an empty queue exceeds the quota", tt.name)
		}
	}
}

func TestQuotaWaitsBrieflyForAnUnknownPace(t *testing.T) {
	q := work.Quota{Stop: 8 * second, Limit: 10 * second}
	q.Admit(at(0), 1, 0)
	if !q.Exceeded(at(1), 1) || q.Exceeded(at(2), 1) {
		t.Error("behind one running handler, the quota must be exceeded for a quarter of the stop's time")
	}
}
