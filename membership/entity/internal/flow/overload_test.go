package flow

import (
	"testing"
	"time"
)

func TestOverloadRefusesEarlyOnlyWhileItLasts(t *testing.T) {
	const queue = 10 // calls of 1 ms
	for _, tt := range []struct {
		name         string
		beforeSecond int // the calls served between the first miss and the second
		afterSecond  int
		left         time.Duration // of the call at the head; 0 for no deadline
		admit, over  bool
	}{
		{"both misses in one queue", queue - 1, 0, 19 * ms, true, false},
		{"a later call misses too", queue, 0, 19 * ms, false, false},
		{"the queue fits twice", queue, 0, 20 * ms, true, false},
		{"no deadline", queue, 0, 0, true, false},
		{"the last strict call", queue, strictFor*queue - 1, 19 * ms, false, false},
		{"no recent miss", queue, strictFor * queue, 19 * ms, true, false},
		{"forgotten", queue, forgetAfter * queue, 19 * ms, true, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			now := time.Unix(1, 0)
			o := NewOverload(now, queue)
			for _, served := range []int{tt.beforeSecond, tt.afterSecond} {
				o.Miss(queue)
				for range served {
					o.Admit(now, now.Add(time.Hour), queue)
					now = now.Add(ms)
				}
			}

			if got := o.Over(); got != tt.over {
				t.Errorf("Over = %t, want %t", got, tt.over)
			}
			var deadline time.Time
			if tt.left > 0 {
				deadline = now.Add(tt.left)
			}
			if got := o.Admit(now, deadline, queue); got != tt.admit {
				t.Errorf("Admit = %t, want %t", got, tt.admit)
			}
		})
	}
}
