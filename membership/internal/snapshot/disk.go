package snapshot

import (
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"syscall"
)

// A Disk is what a [Store] needs of a file system. Paths and errors are those of
// package os.
type Disk interface {
	Mkdir(dir string) error
	// ReadFile returns a state file, or enough of it for [ParseFile] to reject it.
	ReadFile(name string) ([]byte, error)
	// Create makes an empty file, also in place of one that is there.
	Create(name string) (File, error)
	// Rename gives a file the name of another in its directory, at once.
	Rename(from, to string) error
	Remove(name string) error
	// SyncDir returns once the names in a directory outlast a power cut.
	SyncDir(dir string) error
	// Lock makes a file that nobody else can lock until it is closed or the
	// process ends. It returns an error wrapping [ErrHeld] if somebody has it.
	Lock(name string) (io.Closer, error)
}

// A File is being written. Sync returns once its content outlasts a power cut.
type File interface {
	io.WriteCloser
	Sync() error
}

// OS is the disk of the operating system. What it makes, its user alone may read.
type OS struct{}

// Mkdir is [Disk.Mkdir].
func (OS) Mkdir(dir string) error { return os.Mkdir(dir, 0o700) }

// ReadFile is [Disk.ReadFile]. It reads at most trailingMax bytes beyond the length
// that the header declares, so a damaged file of any size takes little memory.
func (OS) ReadFile(name string) ([]byte, error) {
	header, err := readPrefix(name, headerLen)
	if err != nil {
		return nil, err
	}
	return readPrefix(name, headerLen+declaredLen(header)+trailingMax)
}

// readPrefix returns the first n bytes of a file, or all of a shorter file.
func readPrefix(name string, n int64) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close() // nothing was written
	return io.ReadAll(io.LimitReader(f, n))
}

// Create is [Disk.Create].
func (OS) Create(name string) (File, error) {
	return os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
}

// Rename is [Disk.Rename].
func (OS) Rename(from, to string) error { return os.Rename(from, to) }

// Remove is [Disk.Remove].
func (OS) Remove(name string) error { return os.Remove(name) }

// SyncDir is [Disk.SyncDir]. Windows has no call for that: there it does nothing
// and trusts the journal of NTFS.
func (OS) SyncDir(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	err = d.Sync()
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		err = nil // some network file systems sync names by themselves and refuse to be asked
	}
	return errors.Join(err, d.Close())
}

// Lock is [Disk.Lock]. The file says who has it. Systems and file systems without
// locks let everybody pass.
func (OS) Lock(name string) (io.Closer, error) {
	f, err := lock(name)
	if errors.Is(err, ErrHeld) {
		if who, err := readPrefix(name, 512); err == nil && len(who) > 0 {
			return nil, fmt.Errorf("%w by %s", ErrHeld, strings.TrimSpace(string(who)))
		}
	}
	if err != nil {
		return nil, err
	}
	host, _ := os.Hostname()
	// Whoever finds the lock taken can do without the name, and a full disk is
	// reported when it matters.
	if f.Truncate(0) == nil {
		_, _ = f.WriteAt(fmt.Appendf(nil, "process %d on host %q\n", os.Getpid(), host), 0)
	}
	return f, nil
}
