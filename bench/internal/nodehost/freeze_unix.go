//go:build unix

package nodehost

import "syscall"

// Freeze stops the process where it is, or lets it go on. Its sockets stay: others
// can connect, and what they send is taken, but nothing answers.
func (p *Process) Freeze(on bool) error {
	if on {
		return syscall.Kill(p.PID(), syscall.SIGSTOP)
	}
	return syscall.Kill(p.PID(), syscall.SIGCONT)
}
