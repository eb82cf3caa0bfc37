package snapshot

import (
	"errors"
	"path/filepath"
	"syscall"
	"testing"
)

func TestFileSystemsWithoutLocksAreTolerated(t *testing.T) {
	for errno, want := range map[syscall.Errno]error{
		syscall.ENOLCK: nil, syscall.ENOSYS: nil, syscall.EOPNOTSUPP: nil,
		syscall.EWOULDBLOCK: ErrHeld, syscall.EIO: syscall.EIO,
	} {
		f, err := lockWith(filepath.Join(t.TempDir(), "lock"), func(int, int) error { return errno })
		if !errors.Is(err, want) {
			t.Errorf("flock fails with %q: got %v, want %v", errno, err, want)
		}
		if err == nil {
			f.Close()
		}
	}
}

// The fsync of /proc fails with EINVAL, like that of some network file systems.
func TestDirectoryThatCannotBeSyncedIsTolerated(t *testing.T) {
	if err := (OS{}).SyncDir("/proc"); err != nil {
		t.Error(err)
	}
}
