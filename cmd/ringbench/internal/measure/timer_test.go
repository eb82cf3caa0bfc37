package measure

import (
	"runtime"
	"runtime/debug"
	"testing"
	"time"
)

// The collector is off during a visit, and a busy machine makes the visit repeat its
// warm-ups. The memory estimate allows for the garbage of one warm-up and one batch.
func TestDisturbedVisitCollectsGarbage(t *testing.T) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	timer := newTimer(&pace{time: roughTime}, nil, newStopwatch())
	timer.collected = allocated()
	in := &instance{row: &row{kind: changing, ops: 1, batches: 2}}
	var stats runtime.MemStats
	runs, cycles := 0, uint32(0)
	in.run = func(int) (time.Duration, error) {
		runtime.ReadMemStats(&stats)
		if stats.NumGC != cycles {
			runs, cycles = 0, stats.NumGC
		}
		if runs++; runs > 2 {
			t.Errorf("%d runs without a collection, want at most 2", runs)
		}
		runtime.KeepAlive(make([]byte, pool+1))
		runtime.Gosched() // parks the locked thread, which counts as a disturbance
		return time.Millisecond, nil
	}
	if err := timer.visit(in); err != nil {
		t.Fatal(err)
	}
}
