//go:build !linux

package measure

import "time"

func threadTime() (time.Duration, bool)  { return 0, false }
func processTime() (time.Duration, bool) { return 0, false }

// OfProcess reports false, because the CPU time of another process is available only on Linux.
func OfProcess(int) (time.Duration, bool) { return 0, false }
