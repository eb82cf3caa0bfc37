package entities

import (
	"context"
	"io"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/exportfile"
)

// An importSource is one file or pipe of an import.
type importSource struct {
	*exportfile.Source
	reader exportReader
}

// openSource opens the export at path, which is - for standard input.
func openSource(e *app.Env, path string) (*importSource, error) {
	source, err := exportfile.Open(e, path)
	return &importSource{Source: source}, err
}

// read calls visit for each state.
func (s *importSource) read(ctx context.Context, visit func(exportedState) error) error {
	return s.reader.read(s.Reader(ctx), visit)
}

// preview is like read, and then rewinds the source. It does nothing unless that is a regular file.
func (s *importSource) preview(ctx context.Context, visit func(exportedState) error) error {
	_, err := s.Preview(ctx, func(r io.Reader) error { return s.reader.read(r, visit) })

	// In a sorted export, the marks are not at the ends.
	s.reader = exportReader{partial: s.reader.partial, exact: s.reader.exact}
	return err
}
