//go:build unix

package nodehost

import "syscall"

// Freeze suspends the process if on is true, and resumes it otherwise. Its sockets still accept connections and data, but nothing
// responds.
func (p *Process) Freeze(on bool) error {
	if on {
		return syscall.Kill(p.PID(), syscall.SIGSTOP)
	}
	return syscall.Kill(p.PID(), syscall.SIGCONT)
}
