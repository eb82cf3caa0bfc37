package boltstore

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
)

// makeDirFor creates the directory of a file that does not exist yet, and makes the whole path to it durable.
// That includes the directories that exist, because their creator may not have synced them.
func makeDirFor(path string) error {
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}

	dir, err := filepath.Abs(filepath.Dir(path))
	for err == nil && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		err = syncDir(dir)
	}
	return err
}

// syncDir makes the entries of a directory durable, where the system and the permissions allow that.
func syncDir(path string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	dir, err := os.Open(path)
	if errors.Is(err, os.ErrPermission) {
		return nil
	}
	if err != nil {
		return err
	}

	err = dir.Sync()
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.EROFS) || errors.Is(err, errors.ErrUnsupported) {
		err = nil
	}
	return errors.Join(err, dir.Close())
}
