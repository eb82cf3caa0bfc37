package entitytest_test

import (
	"runtime"
	"runtime/metrics"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/entitytest"
)

// The work of a whole test is counted in allocations, and in the times that a goroutine has
// waited to run, which shows timers too. A node that ran for the month would reach millions of
// both. Package synctest supports no benchmarks, so the time is only logged.
func TestCostDependsOnAlarmsAndNotOnTime(t *testing.T) {
	for _, tt := range []struct {
		name  string
		daily bool
		limit uint64
	}{
		{"one alarm", false, 10_000},
		{"a daily alarm", true, 100_000},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		began, wakeups := time.Now(), countWakeups()
		synctest.Test(t, func(t *testing.T) {
			env := entitytest.Start(t, accounts, inboxes)
			account := Account{Plan: "pro", TrialEnds: time.Now().Add(30 * day)}
			if tt.daily {
				account.NextBill = time.Now().Add(day)
			}
			entitytest.Seed(env, accounts, "a", account)
			env.Advance(30 * day)
			if got := entitytest.State(env, accounts, "a").Plan; got != "free" {
				t.Errorf("the plan is %q after the trial, want free", got)
			}
		})
		took := time.Since(began)
		runtime.ReadMemStats(&after)
		allocs := after.Mallocs - before.Mallocs
		wakeups = countWakeups() - wakeups
		t.Logf("30 days with %s: %d allocations, %d wakeups, %v", tt.name, allocs, wakeups, took)
		if max(allocs, wakeups) > tt.limit {
			t.Errorf("30 days with %s exceed the limit of %d allocations or wakeups", tt.name, tt.limit)
		}
	}
}

// countWakeups estimates how often the scheduler has resumed a goroutine. It samples one time in eight.
func countWakeups() (n uint64) {
	sample := []metrics.Sample{{Name: "/sched/latencies:seconds"}}
	metrics.Read(sample)
	for _, count := range sample[0].Value.Float64Histogram().Counts {
		n += 8 * count
	}
	return n
}
