package measure_test

import (
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
)

func TestCollectedRunsOnOneCoreWithTheCollectorOn(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	settings := func() [2]int {
		percent := debug.SetGCPercent(100)
		debug.SetGCPercent(percent)
		return [2]int{percent, runtime.GOMAXPROCS(0)}
	}
	var during [2]int
	observer := measure.Contender{Run: func([]string) int {
		during = settings()
		return 0
	}}
	all := measure.Collected(measure.Plan{Rounds: 3, Sample: time.Millisecond}, []measure.Contender{observer})
	if got := len(all[0].Samples); got != 3 {
		t.Errorf("got %d samples, want 3", got)
	}
	if after := settings(); during != [2]int{100, 1} || after != [2]int{-1, 2} {
		t.Errorf("GOGC and GOMAXPROCS are %v in a sample and %v afterward, want [100 1] and [-1 2]", during, after)
	}
}
