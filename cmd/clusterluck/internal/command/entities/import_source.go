package entities

import (
	"context"
	"io"
	"os"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
)

// An importSource is one file or pipe of an import.
type importSource struct {
	name   string // safe to print
	input  io.Reader
	close  func() error
	reader exportReader
}

// openSource opens the export at path, which is - for standard input.
func openSource(e *app.Env, path string) (*importSource, error) {
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		return &importSource{name: cli.Message(path), input: file, close: file.Close}, nil
	}
	if e.Links != nil || cli.IsTerminal(e.Stdin) { // a session reads its commands from there
		return nil, cli.Usagef("missing export: name its file, or pipe it to the command")
	}
	return &importSource{name: "standard input", input: e.Stdin, close: func() error { return nil }}, nil
}

// read calls visit for each state.
func (s *importSource) read(ctx context.Context, visit func(exportedState) error) error {
	return s.reader.read(cli.Until(ctx, s.input), visit)
}

// preview is like read, and then rewinds the source. It does nothing unless that is a regular file.
func (s *importSource) preview(ctx context.Context, visit func(exportedState) error) error {
	file, ok := s.input.(*os.File)
	if !ok {
		return nil
	}
	info, err := file.Stat()
	switch {
	case err != nil:
		return err
	case info.IsDir():
		return cli.Usagef("got a directory, want a file")
	case !info.Mode().IsRegular():
		return nil
	}
	start, err := file.Seek(0, io.SeekCurrent)
	if err != nil {
		return err
	}
	if err := s.read(ctx, visit); err != nil {
		return err
	}
	// In a sorted export, the marks are not at the ends.
	s.reader = exportReader{partial: s.reader.partial, exact: s.reader.exact}
	_, err = file.Seek(start, io.SeekStart)
	return err
}
