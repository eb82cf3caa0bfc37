// Package counter is a GenServer that holds a durable counter: each increment is on disk
// before it is acknowledged. The commands demo, soak and chaos run one on each node.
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

// Name is the server's name on every node.
const Name = "counter"

// Events of the server.
const (
	Add   = "add"   // increments the counter, and records the caller's token
	Total = "total" // reads the counter, and only echoes the token
)

// A Count is the reply to both events.
type Count struct {
	Token uint64 `cbor:"token" json:"token"` // the request's token
	Total uint64 `cbor:"total" json:"total"`
}

// entry is the size of one increment in the file, which is its token in big-endian order.
const entry = 8

const file = "counter.log"

// Tokens returns the tokens of the increments stored in dir, in order.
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

// Start serves the counter stored in dir on a node. The file stays open until the server is stopped.
func Start(k genserver.Kernel, dir string) (*genserver.Server, error) {
	f, total, err := open(filepath.Join(dir, file))
	if err != nil {
		return nil, fmt.Errorf("counter: %w", err)
	}
	return genserver.Start(k, Name, func(_ context.Context, s *genserver.Server) error {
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
		s.OnStop(func(error) { _ = f.Close() }) // every acknowledged write is already synced
		return nil
	})
}

// write appends a token to a file that holds total of them. On failure it restores the
// file's size, since a full disk can cause a partial write.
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

// open opens the file and counts its entries. It truncates a partial last entry, which was
// never acknowledged.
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
