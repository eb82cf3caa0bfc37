package measure

import (
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
)

// Heap returns the bytes of live heap objects. It collects twice, so that objects with finalizers are freed too.
func Heap() int {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// Stacks returns the bytes of all goroutine stacks. Call [Heap] first: the collector frees and
// shrinks stacks.
func Stacks() int {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.StackInuse)
}

// Allocs returns the allocations per operation of run, which performs n operations. No other goroutine may allocate meanwhile.
func Allocs(n int, run func()) float64 {
	allocs, _ := Allocated(n, run)
	return allocs
}

// Allocated is like Allocs, and also returns the bytes per operation.
func Allocated(n int, run func()) (allocs, bytes float64) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	run() // exclude one-time allocations
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	run()
	runtime.ReadMemStats(&after)
	return float64(after.Mallocs-before.Mallocs) / float64(n), float64(after.TotalAlloc-before.TotalAlloc) / float64(n)
}

// Resident returns the resident set size of this process in bytes, or 0 if it is unavailable. It first
// returns free memory to the operating system, so that it is not counted.
func Resident() int {
	debug.FreeOSMemory()

	data, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0
	}
	var size, pages int
	if _, err := fmt.Sscan(string(data), &size, &pages); err != nil {
		return 0
	}
	return pages * os.Getpagesize()
}
