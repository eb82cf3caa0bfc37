package nodeconf

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/clusterluck/clusterluck/membership/internal/denied"
)

// readFile returns a file of at most limit MiB. Its errors are of type *fs.PathError.
func readFile(path string, limit int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, explain(err)
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, int64(limit)<<20+1))
	if err == nil && len(data) > limit<<20 {
		err = &fs.PathError{Op: "read", Path: path, Err: fmt.Errorf("size exceeds the limit of %d MiB", limit)}
	}
	return data, err
}

// explain adds the cause to an error of package os about a file that the process may not use, or about
// a link whose target is missing, as when the cookie of a container is not mounted.
func explain(err error) error {
	file, ok := errors.AsType[*fs.PathError](err)
	if !ok {
		return err
	}
	cause := denied.Explain(file.Path, file.Err)
	target, notLink := os.Readlink(file.Path)
	if notLink == nil && errors.Is(cause, fs.ErrNotExist) {
		cause = fmt.Errorf("%w (it is a link to %s)", cause, target)
	}
	return &fs.PathError{Op: file.Op, Path: file.Path, Err: cause}
}

// decode converts text that starts with a byte order mark, such as the UTF-16 that Windows PowerShell
// writes, to plain UTF-8. It returns other data unchanged.
func decode(data []byte) (string, error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	return string(text), err
}
