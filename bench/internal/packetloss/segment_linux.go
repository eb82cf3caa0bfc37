package packetloss

import (
	"errors"
	"syscall"
)

// limitSegments gives a socket the segment size of Ethernet, which the model of loss assumes.
// The segments of loopback are 45 times as large.
func limitSegments(_, _ string, raw syscall.RawConn) error {
	var setErr error
	err := raw.Control(func(fd uintptr) {
		setErr = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, segmentMax)
	})
	return errors.Join(err, setErr)
}
