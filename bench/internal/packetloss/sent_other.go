//go:build !linux

package packetloss

import "net"

// written returns 0, because the byte count of a connection is available only on Linux.
func written(*net.TCPConn) int64 { return 0 }
