//go:build !linux

package lan

import (
	"errors"
	"os/exec"
)

// Open returns a loopback network, because namespaces require Linux, and that reason in
// why.
func Open() (n Net, why error, err error) {
	n, err = Loopback()
	return n, errors.New("network namespaces require Linux"), err
}

// alone runs f in a new goroutine. This system cannot tie a child process to a thread.
func alone(f func()) { go f() }

// Bind does nothing on this system. On Linux, it makes cmd die with the thread that starts
// it.
func Bind(*exec.Cmd) {}
