//go:build !linux

package packetloss

import "net"

// written returns how many bytes were written to a connection: the system does not
// tell.
func written(*net.TCPConn) int64 { return 0 }
