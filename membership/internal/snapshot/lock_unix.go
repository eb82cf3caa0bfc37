//go:build darwin || dragonfly || freebsd || illumos || linux || netbsd || openbsd

package snapshot

import (
	"errors"
	"os"
	"syscall"
)

// lock opens a file and locks it.
func lock(name string) (*os.File, error) { return lockWith(name, syscall.Flock) }

// lockWith is lock with the system call as an argument. It succeeds without a lock on a file
// system that has none, such as NFS without a lock daemon, which reports ENOLCK.
func lockWith(name string, flock func(fd, how int) error) (*os.File, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	for {
		err = flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		switch {
		case errors.Is(err, syscall.EINTR):
			continue
		case err == nil, errors.Is(err, errors.ErrUnsupported), errors.Is(err, syscall.ENOLCK):
			return f, nil
		case errors.Is(err, syscall.EWOULDBLOCK):
			err = ErrHeld
		}
		f.Close()
		return nil, err
	}
}
