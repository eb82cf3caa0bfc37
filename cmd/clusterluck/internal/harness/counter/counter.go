// Package counter is a GenServer that counts and forgets nothing: an increment is on disk
// before anybody is told of it. demo, soak and chaos run one on each node.
package counter

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

// Name is how the server is called on every node.
const Name = "counter"

// Events of the server.
const (
	Add   = "add"   // with a token of the caller: counts one more
	Total = "total" // with any token: counts nothing
)

// A Count answers both events.
type Count struct {
	Token uint64 `cbor:"token" json:"token"` // of the request
	Total uint64 `cbor:"total" json:"total"`
}

// entry is how many bytes the file has for each increment: the token, big-endian.
const entry = 8

const file = "counter.log"

// Tokens returns what the increments that a folder keeps were asked for with, in their order.
func Tokens(dir string) ([]uint64, error) {
	data, err := os.ReadFile(filepath.Join(dir, file))
	if err != nil {
		return nil, fmt.Errorf("counter: %w", err)
	}
	tokens := make([]uint64, len(data)/entry)
	for i := range tokens {
		tokens[i] = binary.BigEndian.Uint64(data[i*entry:])
	}
	return tokens, nil
}

// Start serves the counter that a folder keeps, on a node.
func Start(k genserver.Kernel, dir string) error {
	f, total, err := open(filepath.Join(dir, file))
	if err != nil {
		return fmt.Errorf("counter: %w", err)
	}
	_, err = genserver.Start(k, Name, func(_ context.Context, s *genserver.Server) error {
		s.AllowObservers(Total)
		genserver.Handle(s, Add, func(_ context.Context, _ genserver.From, token uint64) (Count, error) {
			if err := write(f, token, total); err != nil {
				return Count{}, err
			}
			total++
			return Count{token, total}, nil
		})
		genserver.Handle(s, Total, func(_ context.Context, _ genserver.From, token uint64) (Count, error) {
			return Count{token, total}, nil
		})
		s.OnStop(func(error) { _ = f.Close() }) // all that counts is synced
		return nil
	})
	return err
}

// write adds a token to the file that has some, or leaves the file as it was: on a full disk
// half of one may fit.
func write(f *os.File, token, total uint64) error {
	_, err := f.Write(binary.BigEndian.AppendUint64(nil, token))
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		return nil
	}
	size := int64(total) * entry
	_, back := f.Seek(size, io.SeekStart)
	return errors.Join(err, f.Truncate(size), back)
}

// open opens the file and counts what is in it. An entry that the last process did not end
// was told to nobody, and is cut off.
func open(path string) (f *os.File, total uint64, err error) {
	f, err = os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, 0, err
	}
	size, err := f.Seek(0, io.SeekEnd)
	size -= size % entry
	if err == nil {
		err = f.Truncate(size)
	}
	if err == nil {
		_, err = f.Seek(size, io.SeekStart)
	}
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, uint64(size) / entry, nil
}
