//go:build unix && !linux

package chaos

import "syscall"

// processKinds lists the process faults that this system supports, other than Kill.
var processKinds = []Kind{Stop, Stop}

// limit keeps a process from running until end is called.
func limit(pid int, _ Kind) (end func() error, err error) {
	return func() error { return syscall.Kill(pid, syscall.SIGCONT) }, syscall.Kill(pid, syscall.SIGSTOP)
}
