package measure

import "syscall"

// rusageThread is RUSAGE_THREAD, which selects the calling thread's usage.
const rusageThread = 1

// switches returns the thread's voluntary and involuntary context switches so far.
func switches() int64 {
	var u syscall.Rusage
	if syscall.Getrusage(rusageThread, &u) != nil {
		return 0 // only the reference can then detect disturbances
	}
	return int64(u.Nvcsw) + int64(u.Nivcsw)
}
