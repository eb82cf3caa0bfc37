//go:build !linux

package packetloss

import "syscall"

// limitSegments does nothing, because a node reads the segment size only on Linux.
func limitSegments(_, _ string, _ syscall.RawConn) error { return nil }
