package cli

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"

	"github.com/clusterluck/clusterluck/internal/fsync"
)

// WriteFile replaces path by what write writes, whole or not at all: it writes
// to a temporary name in the same folder, syncs the file, renames it and syncs
// the folder. A reader of path sees the old content or the new, even after a
// power cut. A path that is a device or a pipe is written to directly.
//
// If anything fails or write panics, the file that was at path is untouched and
// the temporary file is gone. The error names path.
func WriteFile(path string, write func(io.Writer) error) error {
	if err := writeFile(path, write); err != nil {
		return fmt.Errorf("write %s: %w", path, cause(err))
	}
	return nil
}

func writeFile(path string, write func(io.Writer) error) (err error) {
	mode := fs.FileMode(0o644)
	if info, err := os.Stat(path); err == nil {
		if info.IsDir() {
			return errors.New("it is a directory; specify a file")
		}
		if !info.Mode().IsRegular() {
			return writeDevice(path, write)
		}
		mode = info.Mode().Perm()
		// Replace what a link points at, not the link.
		if path, err = filepath.EvalSymlinks(path); err != nil {
			return err
		}
	}
	dir, base := filepath.Split(path)
	if dir == "" {
		dir = "."
	}
	temp := filepath.Join(dir, "."+base+"."+strconv.FormatUint(rand.Uint64(), 36)+".tmp")
	f, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	renamed := false
	defer func() { // write may panic
		if !renamed {
			err = errors.Join(err, os.Remove(temp))
		}
	}()
	if err := fill(f, write); err != nil {
		return err
	}
	if err := os.Rename(temp, path); err != nil {
		return err
	}
	renamed = true
	return fsync.Dir(dir)
}

// writeDevice writes to what cannot be replaced, such as /dev/stdout.
func writeDevice(path string, write func(io.Writer) error) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	b := bufio.NewWriter(f)
	err = write(b)
	if err == nil {
		err = b.Flush()
	}
	return errors.Join(err, f.Close())
}

// fill writes, flushes, syncs and closes f. It closes f on every path, that of a
// panic too: an open file cannot be removed everywhere.
func fill(f *os.File, write func(io.Writer) error) (err error) {
	defer func() { err = errors.Join(err, f.Close()) }()
	b := bufio.NewWriterSize(f, 1<<16)
	if err := write(b); err != nil {
		return err
	}
	if err := b.Flush(); err != nil {
		return err
	}
	return f.Sync()
}

// cause takes the temporary name out of an error, since the user never gave it.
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
