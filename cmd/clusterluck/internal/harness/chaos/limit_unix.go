//go:build unix && !linux

package chaos

import "syscall"

// processKinds are the faults of processes that this system has, beside their end.
var processKinds = []Kind{Stop, Stop}

// limit keeps a process from running until end is called.
func limit(pid int, _ Kind) (end func() error, err error) {
	return func() error { return syscall.Kill(pid, syscall.SIGCONT) }, syscall.Kill(pid, syscall.SIGSTOP)
}
