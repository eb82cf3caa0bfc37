package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/budget"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
	"github.com/clusterluck/clusterluck/internal/textfile"
)

// open opens an input file, or standard input for "-". It also returns the name to
// use in messages.
func (e *env) open(path string) (in io.ReadCloser, name string, err error) {
	if path == "-" {
		return io.NopCloser(e.stdin), "stdin", nil
	}
	f, err := textfile.Open(path)
	if err != nil {
		return nil, path, unreadable(path, err)
	}
	return f, path, nil
}

// unreadable wraps the error of any input file with its message and exit code: 5 if
// the file does not exist, and 2 if it cannot be read, as with a directory.
func unreadable(path string, err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return cli.NotFoundf("%s: no such file", path)
	}
	return cli.Usagef("%s: %w", path, plainCause(err))
}

// fileError is like unreadable for a result or budget file, whose contents may also
// be invalid.
func fileError(path string, err error) error {
	switch {
	case errors.Is(err, budget.ErrBudget):
		return cli.Usagef("%s: %w", path, err)
	case errors.Is(err, result.ErrCorrupt), errors.Is(err, result.ErrSchema):
		return cli.Usagef("%w", err) // err already names the file
	default:
		return unreadable(path, err)
	}
}

// checkWritable returns the error that writing to path would cause, such as a missing
// directory, a denied permission, or a directory of that name. It leaves no file
// behind.
func checkWritable(path string) error {
	probe := func() error {
		if info, err := os.Stat(path); err == nil {
			if info.IsDir() {
				return errors.New("it is a directory; specify a file")
			}
			if !info.Mode().IsRegular() {
				return nil // opening a device or a pipe could have side effects
			}
		}
		target := path
		if linked, err := filepath.EvalSymlinks(path); err == nil {
			target = linked
		}
		f, err := os.CreateTemp(filepath.Dir(target), ".ringbench.*.tmp")
		if err != nil {
			return plainCause(err)
		}
		return errors.Join(f.Close(), os.Remove(f.Name()))
	}
	if err := probe(); err != nil {
		return cli.Failedf("write %s: %w", path, err)
	}
	return nil
}

// plainCause strips the operation and the path from a file error, because the
// caller's message names the file as the user wrote it.
func plainCause(err error) error {
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		return path.Err
	}
	return err
}

// loadResult reads a result file of run or clock.
func loadResult(path string) (*result.File, error) {
	f, err := result.Load(path)
	if format := formatByExtension(path); errors.Is(err, result.ErrCorrupt) && format != "" && format != "json" {
		err = fmt.Errorf("%w; a report cannot be read back, so save the result with -o result.json", err)
	}
	if err != nil {
		return nil, fileError(path, err)
	}
	return f, nil
}
