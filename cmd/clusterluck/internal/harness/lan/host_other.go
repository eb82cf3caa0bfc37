//go:build !linux

package lan

import (
	"errors"
	"os/exec"
)

// Open returns a network: namespaces where this process may make them, loopback elsewhere.
// In that case why says what it lacks.
func Open() (n Net, why error, err error) {
	n, err = Loopback()
	return n, errors.New("network namespaces require Linux"), err
}

// alone runs a function beside others. No process ends with its thread here.
func alone(f func()) { go f() }

// Bind has a process that is not started yet end with the thread that starts it, where
// the system can do that.
func Bind(*exec.Cmd) {}
