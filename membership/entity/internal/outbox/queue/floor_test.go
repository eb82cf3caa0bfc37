package queue

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyALastingCostKeepsTheFloorForLong(t *testing.T) {
	const ms = time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		var f Floor
		for i, step := range []struct{ took, want time.Duration }{
			{300 * ms, 500 * ms},
			{300 * ms, 1000 * ms},
			{300 * ms, 2000 * ms},
			{300 * ms, 4000 * ms},
			{300 * ms, 8000 * ms},
			{300 * ms, MaxFullInterval},
			{ms, 50 * ms},
			{300 * ms, 500 * ms},
		} {
			f.Observe(time.Time{}, step.took)
			got := time.Until(f.nextFull)
			if got != step.want {
				t.Errorf("read %d keeps the floor for %v, want %v", i, got, step.want)
			}
			time.Sleep(got)
		}
	})
}
