//go:build unix

package cli

import "golang.org/x/sys/unix"

// unread reports whether the other end of a pipe is closed.
func unread(fd uintptr) bool {
	fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}} // macOS reports no errors unless some event is requested
	n, err := unix.Poll(fds, 0)
	return err == nil && n > 0 && fds[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0
}
