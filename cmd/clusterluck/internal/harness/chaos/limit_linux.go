package chaos

import (
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// processKinds are the faults of processes that this system has, beside their end.
var processKinds = []Kind{Stop, Stop, Disk, Files}

// limit keeps a process from running, from writing files, or from opening any, until end is
// called.
func limit(pid int, kind Kind) (end func() error, err error) {
	if kind == Stop {
		return func() error { return syscall.Kill(pid, syscall.SIGCONT) }, syscall.Kill(pid, syscall.SIGSTOP)
	}
	what := unix.RLIMIT_NOFILE
	if kind == Disk { // of a host that has none of its own
		what = unix.RLIMIT_FSIZE
	}
	var was, now unix.Rlimit
	if err := unix.Prlimit(pid, what, nil, &was); err != nil {
		return nil, err
	}
	now = was
	for now.Cur = 0; kind == Files; now.Cur++ { // the next that it would get
		if _, err := os.Lstat(fmt.Sprintf("/proc/%d/fd/%d", pid, now.Cur)); err != nil {
			break
		}
	}
	return func() error { return unix.Prlimit(pid, what, &was, nil) }, unix.Prlimit(pid, what, &now, nil)
}
