//go:build !linux

package transport

import "net"

// largestSegment reports false, because the size is known only on Linux.
func largestSegment(net.Conn) (size int, known bool) { return 0, false }
