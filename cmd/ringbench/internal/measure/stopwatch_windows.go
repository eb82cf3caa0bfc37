package measure

import (
	"syscall"
	"time"
	"unsafe"
)

// newStopwatch returns a stopwatch that reads the performance counter, which usually
// ticks every 100 ns. Neither system call can fail on a Windows that runs Go.
func newStopwatch() stopwatch {
	kernel := syscall.NewLazyDLL("kernel32.dll")
	counter := kernel.NewProc("QueryPerformanceCounter").Addr()
	perSecond := query(kernel.NewProc("QueryPerformanceFrequency").Addr())
	start := query(counter)
	return func() time.Duration {
		// Whole seconds are converted separately, so that the product cannot overflow.
		ticks := query(counter) - start
		seconds, rest := ticks/perSecond, ticks%perSecond
		return time.Duration(seconds)*time.Second + time.Duration(rest*int64(time.Second)/perSecond)
	}
}

// query calls a system function that stores one integer. Unlike LazyProc.Call, it does
// not allocate.
func query(proc uintptr) int64 {
	var n int64
	_, _, _ = syscall.SyscallN(proc, uintptr(unsafe.Pointer(&n)))
	return n
}
