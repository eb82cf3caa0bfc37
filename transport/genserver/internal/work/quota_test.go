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
		q := work.Quota{StopAt: at(0).Add(tt.begins), StopTime: tt.stop, MaxQueue: 10 * second}
		admitted, taken, longest := 0, 0, 0
		free := at(0) // when the running handler returns

		for i := range casts {
			now := at(0).Add(time.Duration(i) * 50 * ms)
			for taken < admitted && !free.After(now) {
				taken++
				free = free.Add(tt.handler)
			}
			queue := work.Queue{Taken: uint64(taken), Waiting: admitted - taken}
			q.Observe(now, queue)
			if q.IsFull(now, queue) {
				continue
			}

			q.Add(queue)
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
		if got := q.DelaysStop(); tt.refuses && got != (queued > tt.stop) {
			t.Errorf("%s: DelaysStop = %t with a queue of %v", tt.name, got, queued)
		}
		if q.Observe(at(60), work.Queue{Taken: uint64(admitted)}) {
			t.Errorf("%s: a cast is pending in an empty queue", tt.name)
		}
	}
}

func TestQuotaWaitsBrieflyForAnUnknownPace(t *testing.T) {
	q := work.Quota{StopTime: 8 * second, MaxQueue: 10 * second}
	q.Observe(at(0), work.Queue{Taken: 1})
	q.Add(work.Queue{Taken: 1})
	for now, want := range []bool{true, true, false} {
		if pending := q.Observe(at(now), work.Queue{Taken: 1, Waiting: 1}); !pending || q.DelaysStop() != want {
			t.Errorf("after %d s behind one handler, pending is %t, and DelaysStop %t", now, pending, q.DelaysStop())
		}
	}
}
