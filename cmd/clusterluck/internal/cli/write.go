package cli

import (
	"io"

	"github.com/clusterluck/clusterluck/internal/atomicfile"
)

// WriteFile atomically replaces a file, and makes it readable only by its owner.
func WriteFile(path string, write func(io.Writer) error) error {
	return atomicfile.WriteMode(path, 0o600, write)
}

// WritePublicFile is like [WriteFile], but lets everyone read the file.
func WritePublicFile(path string, write func(io.Writer) error) error {
	return atomicfile.WriteMode(path, 0o644, write)
}
