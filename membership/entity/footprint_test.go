package entity_test

import (
	"context"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// The buffers of an entity's server grow with its calls, separately for local and remote ones.
func TestBusyEntityStaysSmall(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	const most = 12_000
	if heap, _ := memoryPerKey(t, entity.Kind[tally]{}, 100, 120, 50); heap > most {
		t.Errorf("an active entity takes %.0f bytes of heap, want at most %d", heap, most)
	}
}

// BenchmarkMemory reports the memory of an entity with two handlers and a state of one number, in
// memory mode: after its first call, after many local and remote ones, and once it is dormant.
func BenchmarkMemory(b *testing.B) {
	for _, tt := range []struct {
		name                           string
		maxActive, keys, local, remote int
	}{
		{name: "new", keys: 2000, remote: 1},
		{name: "busy", keys: 500, local: 150, remote: 60},
		{name: "dormant", maxActive: 1, keys: 100_000, local: 1},
	} {
		b.Run("key="+tt.name, func(b *testing.B) {
			heap, stack := memoryPerKey(b, entity.Kind[tally]{MaxActive: tt.maxActive}, tt.keys, tt.local, tt.remote)
			b.ReportMetric(heap, "heap-B/key")
			b.ReportMetric(stack, "stack-B/key")
		})
	}
}

// memoryPerKey makes local and remote calls to n keys of a kind with methods. It returns the growth of
// the live heap and of the goroutine stacks, divided by n.
func memoryPerKey(t testing.TB, k entity.Kind[tally], n, local, remote int) (heap, stack float64) {
	stacks := func() int {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int(m.StackInuse)
	}
	call := func(from *membership.Cluster, key string, times int) {
		for range times {
			if _, err := benchAdd.Call(context.Background(), from, key, 1); err != nil {
				t.Fatal(err)
			}
		}
	}
	other, owner := startPair(t)
	k.Idle = time.Hour
	startHost(t, owner, benchKind(methodModel, k))
	call(other, "first", 1) // waits for the host, and sets up what all calls share
	heapBefore, stacksBefore := testenv.Heap(), stacks()
	for i := range n {
		key := "user:" + strconv.Itoa(i)
		call(owner, key, local)
		call(other, key, remote)
	}
	heap = float64(testenv.Heap() - heapBefore)
	stack = float64(stacks() - stacksBefore)
	return heap / float64(n), stack / float64(n)
}
