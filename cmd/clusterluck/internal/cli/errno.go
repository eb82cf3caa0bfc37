package cli

import (
	"errors"
	"runtime"
	"syscall"
)

// On Windows, syscall.ECONNREFUSED and its kin are placeholders that the system never
// returns. The Winsock numbers are unused on other systems, so they are matched everywhere.
const (
	wsaAddrInUse   = syscall.Errno(10048)
	wsaConnRefused = syscall.Errno(10061)

	winBrokenPipe        = syscall.Errno(109)
	winNoData            = syscall.Errno(232) // the pipe is being closed
	winConnectionRefused = syscall.Errno(1225)
)

// IsConnRefused reports whether a dial failed because nothing listens at the address.
func IsConnRefused(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, wsaConnRefused) ||
		runtime.GOOS == "windows" && errors.Is(err, winConnectionRefused)
}

// IsAddrInUse reports whether listening failed because the address is taken.
func IsAddrInUse(err error) bool {
	return errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, wsaAddrInUse)
}

// IsBrokenPipe reports whether a write failed because the reader of the pipe is gone.
func IsBrokenPipe(err error) bool {
	return errors.Is(err, syscall.EPIPE) ||
		runtime.GOOS == "windows" && (errors.Is(err, winBrokenPipe) || errors.Is(err, winNoData))
}
