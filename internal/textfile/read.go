package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
)

// A LimitError reports input that exceeds a size limit.
type LimitError struct {
	Limit int64 // in bytes
}

func (e *LimitError) Error() string {
	size, unit := e.Limit, "bytes"
	for _, larger := range []string{"KiB", "MiB", "GiB"} {
		if size > 0 && size%1024 == 0 {
			size, unit = size/1024, larger
		}
	}
	return fmt.Sprintf("size exceeds the limit of %d %s", size, unit)
}

// ReadFile is like [Read] for the file at path. Its errors are of type
// [*fs.PathError], so they name the file.
func ReadFile(path string, limit int64) ([]byte, error) { return readFile(path, limit, Read) }

// ReadRawFile is like [ReadFile], but does not decode the contents. A released version of
// cmd/clusterluck calls it, and must still build with this module.
func ReadRawFile(path string, limit int64) ([]byte, error) { return readFile(path, limit, readRaw) }

func readFile(path string, limit int64, read func(io.Reader, int64) ([]byte, error)) ([]byte, error) {
	f, err := Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := read(f, limit)
	if err != nil && !errors.As(err, new(*fs.PathError)) {
		err = &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return data, err
}

// Read returns all of r, decoded as by [NewReader]. If r holds more than limit
// bytes before decoding, Read returns a [*LimitError] after reading at most
// limit+1 bytes, or none if r is a regular file.
func Read(r io.Reader, limit int64) ([]byte, error) {
	data, err := readRaw(r, limit)
	if err != nil {
		return nil, err
	}
	return Decode(data)
}

// Decode returns data decoded as by [NewReader]. The result may alias data.
func Decode(data []byte) ([]byte, error) {
	switch r := detect(bytes.NewReader(data)); r.(type) {
	case failed, *utf16Reader:
		return io.ReadAll(r)
	}
	return bytes.TrimPrefix(data, []byte("\xef\xbb\xbf")), nil
}

func readRaw(r io.Reader, limit int64) ([]byte, error) {
	next := int64(4 << 10)
	if f, ok := r.(fs.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			if info.Size() > limit {
				return nil, &LimitError{limit}
			}
			next = max(next, info.Size()+1)
		}
	}
	// Chunks are joined at the end, so refusing a stream allocates only limit bytes.
	var chunks [][]byte
	for left := limit + 1; left > 0; next = min(2*next, 16<<20) {
		chunk := make([]byte, 0, min(next, left))
		var err error
		for len(chunk) < cap(chunk) && err == nil {
			var n int
			n, err = r.Read(chunk[len(chunk):cap(chunk)])
			chunk = chunk[:len(chunk)+n]
		}
		chunks, left = append(chunks, chunk), left-int64(len(chunk))
		switch {
		case err == nil || left == 0:
		case err != io.EOF:
			return nil, err
		case len(chunks) == 1:
			return chunk, nil
		default:
			return bytes.Join(chunks, nil), nil
		}
	}
	return nil, &LimitError{limit}
}
