package textfile

import (
	"io/fs"
	"os"
	"syscall"
)

// Open is like [os.Open], but rejects a directory. On Windows, the first read of one would
// fail with "Incorrect function".
func Open(path string) (*os.File, error) {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return nil, &fs.PathError{Op: "open", Path: path, Err: syscall.EISDIR}
	}
	return os.Open(path)
}
