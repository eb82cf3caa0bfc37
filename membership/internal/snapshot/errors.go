package snapshot

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"

	"github.com/clusterluck/clusterluck/membership/internal/denied"
)

// Errors that errors.Is finds in an [Error].
var (
	// ErrHeld reports that the directory is locked by another Store, in this process or
	// another.
	ErrHeld = errors.New("in use")
	// ErrFull reports that the disk is full, or the user's quota is exhausted.
	ErrFull = errors.New("disk full")
	// ErrStale reports that the two state files do not have consecutive sequence numbers.
	ErrStale = errors.New("stale, possibly restored from an old copy")
	// ErrMissing reports that one of the two state files has disappeared.
	ErrMissing = errors.New("missing")
)

// An Error describes a failed file operation, its cause and its remedy.
type Error struct {
	Op   string // such as "write"
	Path string
	Err  error  // such as a [DamageError], or an error of the operating system
	Help string // the consequence, or the remedy
}

func (e *Error) Error() string { return fmt.Sprintf("%s %s: %v; %s", e.Op, e.Path, e.Err, e.Help) }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Is reports whether target is [ErrFull] and the cause is one of the system's errors for a
// full disk.
func (e *Error) Is(target error) bool { return target == ErrFull && full(e.Err) }

func full(err error) bool {
	const handleDiskFull, diskFull = syscall.Errno(39), syscall.Errno(112) // on Windows
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) ||
		runtime.GOOS == "windows" && (errors.Is(err, diskFull) || errors.Is(err, handleDiskFull))
}

// failed returns the Error for a failed operation op on path, with advice that suits the cause.
func failed(op, path string, err error) *Error {
	// An Error has its own path, so strip the wrappers that would repeat it.
	var pathErr *fs.PathError
	var linkErr *os.LinkError
	switch {
	case errors.As(err, &pathErr):
		err = pathErr.Err
	case errors.As(err, &linkErr):
		err = linkErr.Err
	}

	// Give the causes that a user can remedy their own advice.
	e := &Error{Op: op, Path: path, Err: err, Help: "check the disk, or give this node another directory"}
	var version *VersionError
	switch {
	case full(err):
		e.Help = "free some disk space; the previously saved state is intact"
	case errors.Is(err, ErrHeld):
		e.Help = "stop that process, or give this node a directory of its own"
	case errors.Is(err, fs.ErrPermission):
		if op == "replace" || op == "remove" {
			path = filepath.Dir(path) // these operations need write access to the directory, not to the file
		}
		e.Err = denied.Explain(path, err)
		e.Help = "grant this process's user read and write access, or give this node another directory"
	case errors.As(err, &version):
		e.Help = "run the version that wrote it, or remove the directory to start as a new node"
	}
	return e
}
