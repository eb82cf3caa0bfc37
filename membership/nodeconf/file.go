package nodeconf

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"unicode/utf16"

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

// decode converts UTF-16 with a byte order mark, which Windows PowerShell writes, to UTF-8. It
// returns other data unchanged.
func decode(data []byte) (text string, wide bool, err error) {
	var order binary.ByteOrder
	switch {
	case bytes.HasPrefix(data, []byte("\xff\xfe\x00\x00")):
		return "", true, errors.New("UTF-32 is not supported: save the file as UTF-8")
	case bytes.HasPrefix(data, []byte("\xff\xfe")):
		order = binary.LittleEndian
	case bytes.HasPrefix(data, []byte("\xfe\xff")):
		order = binary.BigEndian
	default:
		return string(data), false, nil
	}
	if len(data)%2 != 0 {
		return "", true, errors.New("truncated UTF-16")
	}
	var units []uint16
	for unit := range slices.Chunk(data[2:], 2) {
		units = append(units, order.Uint16(unit))
	}
	return string(utf16.Decode(units)), true, nil
}
