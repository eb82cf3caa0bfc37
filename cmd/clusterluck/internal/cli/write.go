package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/clusterluck/clusterluck/internal/fsync"
)

// WriteFile replaces a file by what write writes, whole or not at all, and readable by
// nobody else. A link is followed, and what is no regular file, such as /dev/stdout, is
// written to.
func WriteFile(path string, write func(io.Writer) error) error {
	return writeFile(path, 0o600, write)
}

// WritePublicFile is WriteFile for what others may read.
func WritePublicFile(path string, write func(io.Writer) error) error {
	return writeFile(path, 0o644, write)
}

func writeFile(path string, mode fs.FileMode, write func(io.Writer) error) error {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		err = replace(path, mode, write) // a new file
	case info.IsDir():
		err = errors.New("it is a directory; specify a file")
	case !info.Mode().IsRegular():
		err = writeDevice(path, write)
	default:
		var file string // not a link to it
		if file, err = filepath.EvalSymlinks(path); err == nil {
			err = replace(file, mode, write)
		}
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", path, cause(err))
	}
	return nil
}

// writeDevice writes to what cannot be replaced.
func writeDevice(path string, write func(io.Writer) error) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(write(f), f.Close())
}

func replace(path string, mode fs.FileMode, write func(io.Writer) error) error {
	dir, base := filepath.Split(path)
	if dir == "" {
		dir = "."
	}
	f, err := os.CreateTemp(dir, "."+base+".*.tmp") // 0600
	if err != nil {
		return err
	}
	err = write(f)
	if err == nil {
		err = f.Chmod(mode)
	}
	if err == nil {
		err = f.Sync()
	}
	err = errors.Join(err, f.Close())
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return fsync.Dir(dir)
}

// cause takes the temporary name out of an error: the user never gave it.
func cause(err error) error {
	var path *fs.PathError
	if errors.As(err, &path) {
		return path.Err
	}
	var link *os.LinkError
	if errors.As(err, &link) {
		return link.Err
	}
	return err
}
