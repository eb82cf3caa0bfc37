//go:build unix

package denied

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Explain wraps an error with which the system has denied access to path, and returns any other
// error unchanged. It adds the process's user, and the file's owner and mode. If the file is missing
// or hidden from the process, it describes the nearest directory above it instead.
func Explain(path string, err error) error {
	if !errors.Is(err, syscall.EACCES) && !errors.Is(err, syscall.EPERM) {
		return err
	}
	user := fmt.Sprintf("this process runs as user %d and group %d", os.Geteuid(), os.Getegid())

	path, info := nearest(path)
	if info == nil {
		return fmt.Errorf("%w (%s)", err, user)
	}
	stat := info.Sys().(*syscall.Stat_t)
	return fmt.Errorf("%w (%s; %s has owner %d, group %d and mode %04o)", err, user, path, stat.Uid, stat.Gid, info.Mode().Perm())
}

// linksMax ends the search in a loop of symbolic links.
const linksMax = 40

// nearest returns the file at path, or the nearest directory above it that the process can see. It
// follows symbolic links, because their own modes mean nothing. The FileInfo is nil if there is none.
func nearest(path string) (string, fs.FileInfo) {
	for links := 0; links <= linksMax; {
		info, err := os.Lstat(path)
		if err == nil && info.Mode()&fs.ModeSymlink == 0 {
			return path, info
		}

		target, err := os.Readlink(path)
		dir := filepath.Dir(path)
		switch {
		case err != nil && dir == path:
			return "", nil
		case err != nil:
			path = dir
		case filepath.IsAbs(target):
			path = target
			links++
		default:
			path = filepath.Join(dir, target)
			links++
		}
	}
	return "", nil
}
