package transport

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// largestSegment returns the size of the largest TCP segment that either end of c may send. It
// reports false unless c is a TCP socket.
func largestSegment(c net.Conn) (size int, known bool) {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return 0, false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return 0, false
	}

	// If the socket is closed, the function does not run, and the size stays unknown.
	_ = raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			// The peer is bound by the size that this end has advertised. An emulated kernel may omit it.
			size, known = int(max(info.Snd_mss, info.Advmss)), info.Advmss > 0
		}
	})
	return size, known
}
