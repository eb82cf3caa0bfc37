//go:build !unix && !windows

package cli

// unread always returns false on this platform, where only the next write detects a closed
// pipe.
func unread(uintptr) bool { return false }
