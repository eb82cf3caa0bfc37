package chaos

import (
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// processKinds lists the process faults that this system supports, other than Kill.
var processKinds = []Kind{Stop, Stop, Disk, Files}

// limit prevents a process from running, from writing files, or from opening files, until
// end is called.
func limit(pid int, kind Kind) (end func() error, err error) {
	if kind == Stop {
		return func() error { return syscall.Kill(pid, syscall.SIGCONT) }, syscall.Kill(pid, syscall.SIGSTOP)
	}
	what := unix.RLIMIT_NOFILE
	if kind == Disk { // for a host without a disk of its own
		what = unix.RLIMIT_FSIZE
	}
	var was, now unix.Rlimit
	if err := unix.Prlimit(pid, what, nil, &was); err != nil {
		return nil, err
	}
	now = was
	for now.Cur = 0; kind == Files; now.Cur++ { // find the lowest free descriptor
		if _, err := os.Lstat(fmt.Sprintf("/proc/%d/fd/%d", pid, now.Cur)); err != nil {
			break
		}
	}
	return func() error { return unix.Prlimit(pid, what, &was, nil) }, unix.Prlimit(pid, what, &now, nil)
}
