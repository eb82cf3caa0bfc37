package packetloss

import (
	"net"

	"golang.org/x/sys/unix"
)

// written returns how many bytes were written to a connection.
func written(c *net.TCPConn) (n int64) {
	raw, err := c.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) { // a closed connection counts as 0
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			n = int64(info.Bytes_sent - info.Bytes_retrans)
		}
	})
	return n
}
