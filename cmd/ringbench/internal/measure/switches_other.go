//go:build !linux

package measure

// switches returns 0, because per-thread context switch counts are unavailable.
// Only the reference can then detect disturbances.
func switches() int64 { return 0 }
