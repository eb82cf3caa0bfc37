package exportfile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
)

// A Source is one file or pipe of an import.
type Source struct {
	Name string // safe to print

	input    io.Reader
	cleanups []func() error
}

// Open opens the export at path, which is - for standard input.
func Open(e *app.Env, path string) (*Source, error) {
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		return &Source{Name: cli.Message(path), input: file, cleanups: []func() error{file.Close}}, nil
	}
	if e.Links != nil || cli.IsTerminal(e.Stdin) { // a session reads its commands from there
		return nil, cli.Usagef("missing export: name its file, or pipe it to the command")
	}
	return &Source{Name: "standard input", input: e.Stdin}, nil
}

// Close closes the file, and removes any copy of it.
func (s *Source) Close() (err error) {
	for _, cleanup := range s.cleanups {
		err = errors.Join(err, cleanup())
	}
	return err
}

// Reader returns the rest of the source. Its reads return when ctx ends.
func (s *Source) Reader(ctx context.Context) io.Reader { return cli.Until(ctx, s.input) }

// Preview calls read, and then rewinds the source. It does nothing unless that is a regular file, and
// reports whether it is.
func (s *Source) Preview(ctx context.Context, read func(io.Reader) error) (regular bool, _ error) {
	file, ok := s.input.(*os.File)
	if !ok {
		return false, nil
	}
	info, err := file.Stat()
	switch {
	case err != nil:
		return false, err
	case info.IsDir():
		return false, cli.Usagef("got a directory, want a file")
	case !info.Mode().IsRegular():
		return false, nil
	}

	start, err := file.Seek(0, io.SeekCurrent)
	if err != nil {
		return true, err
	}
	if err := read(s.Reader(ctx)); err != nil {
		return true, err
	}
	_, err = file.Seek(start, io.SeekStart)
	return true, err
}

// PreviewAny is like [Source.Preview], but rewinds a pipe too, by keeping what has been read in a temporary file.
func (s *Source) PreviewAny(ctx context.Context, read func(io.Reader) error) error {
	if regular, err := s.Preview(ctx, read); regular || err != nil {
		return err
	}
	kept, err := os.CreateTemp("", "clusterluck-import-")
	if err != nil {
		return fmt.Errorf("cannot keep a copy of the pipe while checking it: %w; name a file, or set TMPDIR", err)
	}
	s.cleanups = append(s.cleanups, kept.Close)

	// The copy holds users' data, so it must not outlive a process that is killed. Windows keeps an open file.
	if os.Remove(kept.Name()) != nil {
		s.cleanups = append(s.cleanups, func() error { return os.Remove(kept.Name()) })
	}

	if err := read(io.TeeReader(s.Reader(ctx), kept)); err != nil {
		return err
	}
	s.input = kept
	_, err = kept.Seek(0, io.SeekStart)
	return err
}
