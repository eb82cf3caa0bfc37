// Package atomicfile replaces files atomically and durably, for the commands.
package atomicfile

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
)

// Write replaces path with the output of write. It writes a temporary file in the
// same directory, syncs it and renames it, so a reader sees either the old or the new
// content, even after a power failure. A symbolic link is followed, and a device or a
// pipe is written directly. The file keeps its permissions, or gets 0644 if it is new,
// in both cases less the umask.
//
// If writing fails or panics, the old file is unchanged and the temporary file is
// removed. The error names path.
func Write(path string, write func(io.Writer) error) error { return WriteMode(path, 0, write) }

// WriteMode is like [Write], but gives the file exactly the permissions perm, unless
// that is 0.
func WriteMode(path string, perm fs.FileMode, write func(io.Writer) error) error {
	if err := replace(path, perm, write); err != nil {
		return fmt.Errorf("write %s: %w", path, cause(err))
	}
	return nil
}

func replace(path string, exact fs.FileMode, write func(io.Writer) error) (err error) {
	mode := fs.FileMode(0o644)
	if info, err := os.Stat(path); err == nil {
		if info.IsDir() {
			return errors.New("it is a directory; specify a file")
		}
		if !info.Mode().IsRegular() {
			return writeDevice(path, write)
		}
		mode = info.Mode().Perm()
		// Replace the target of a link, not the link.
		if path, err = filepath.EvalSymlinks(path); err != nil {
			return err
		}
	}
	dir, base := filepath.Split(path)
	if dir == "" {
		dir = "."
	}
	temp := filepath.Join(dir, "."+base+"."+strconv.FormatUint(rand.Uint64(), 36)+".tmp")
	f, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, cmp.Or(exact, mode))
	if err != nil {
		return err
	}
	renamed := false
	defer func() { // write may panic
		if !renamed {
			err = errors.Join(err, os.Remove(temp))
		}
	}()
	if err := fill(f, exact, write); err != nil {
		return err
	}
	if err := os.Rename(temp, path); err != nil {
		return err
	}
	renamed = true
	return syncDir(dir)
}

// writeDevice writes to a file that cannot be replaced, such as /dev/stdout.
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

// fill writes, syncs and closes f. It also closes f if write panics, because Windows
// cannot remove an open file.
func fill(f *os.File, exact fs.FileMode, write func(io.Writer) error) (err error) {
	defer func() { err = errors.Join(err, f.Close()) }()
	if exact != 0 {
		if err := f.Chmod(exact); err != nil {
			return err
		}
	}
	b := bufio.NewWriterSize(f, 1<<16)
	if err := write(b); err != nil {
		return err
	}
	if err := b.Flush(); err != nil {
		return err
	}
	return f.Sync()
}

// cause strips the temporary file's name from an error, since the user never
// specified it.
func cause(err error) error {
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		return path.Err
	}
	if link, ok := errors.AsType[*os.LinkError](err); ok {
		return link.Err
	}
	return err
}
