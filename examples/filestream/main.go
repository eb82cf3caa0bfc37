// Command filestream uploads a file to another node and downloads it again, using
// streams so that neither node holds the whole file in memory.
//
//	go run ./examples/filestream examples/shardmap/keys.txt
//
// Both nodes run in one process, but the data travels over a real loopback connection.
// Flow control provides backpressure: the sender can be at most 256 KiB ahead of the
// reader.
package main

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func main() { os.Exit(run(context.Background(), os.Args[1:], os.Stdout, os.Stderr)) }

// run is the program. It returns the exit code: 0, 1 for a failure, or 2 for
// wrong arguments.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	if len(args) != 1 {
		fmt.Fprintln(stderr, "usage: filestream FILE")
		return 2
	}
	if err := send(ctx, stdout, args[0]); err != nil {
		fmt.Fprintf(stderr, "filestream: %v\n", err)
		return 1
	}
	return 0
}

// errExists has a code, so errors.Is matches it on the caller's node.
var errExists = genserver.NewError("exists", "the file already exists")

// A receipt holds the size and the checksum of an uploaded file.
type receipt struct {
	Bytes int64  `cbor:"bytes"`
	Sum   string `cbor:"sum"`
}

// maxUploads limits the uploads in flight. Further requests wait in the server's mailbox.
const maxUploads = 16

// store returns the init function of a server that keeps files in dir. Uploads run in
// their own goroutines, so that several can be in flight at once.
func store(dir string) func(ctx context.Context, s *genserver.Server) error {
	return func(_ context.Context, s *genserver.Server) error {
		root, err := os.OpenRoot(dir) // file names cannot escape dir
		if err != nil {
			return err
		}
		s.OnStop(func(error) { root.Close() })
		s.SetMaxAsync(maxUploads)
		genserver.HandleReader(s, "put",
			func(ctx context.Context, from genserver.From, name string, body io.Reader) (receipt, error) {
				return genserver.Async(ctx, from, func(context.Context) (receipt, error) { return put(root, name, body) })
			})
		genserver.HandleStream(s, "get",
			func(_ context.Context, _ genserver.From, name string, _ io.Reader) (int64, io.Reader, error) {
				f, err := root.Open(name)
				if err != nil {
					return 0, nil, err
				}
				info, err := f.Stat()
				if err != nil {
					f.Close()
					return 0, nil, err
				}
				return info.Size(), f, nil // the stream closes f after reading it
			})
		return nil
	}
}

// put writes a file atomically. Of several concurrent puts with the same name, exactly one
// succeeds.
func put(root *os.Root, name string, body io.Reader) (receipt, error) {
	if _, err := root.Stat(name); err == nil {
		return receipt{}, errExists // fail early; Link below is the authoritative check
	}
	part := name + "." + rand.Text() + ".part"
	f, err := root.Create(part)
	if err != nil {
		return receipt{}, err
	}
	sum := sha256.New()
	n, err := io.Copy(io.MultiWriter(f, sum), body)
	if err = errors.Join(err, f.Close()); err == nil {
		err = root.Link(part, name) // unlike Rename, Link fails if the name exists
	}
	if errors.Is(err, fs.ErrExist) {
		err = errExists
	}
	if err = errors.Join(err, root.Remove(part)); err != nil {
		return receipt{}, err
	}
	return receipt{n, hex.EncodeToString(sum.Sum(nil))}, nil
}

// send sends a file to another node and fetches it back.
func send(ctx context.Context, out io.Writer, path string) error {
	dir, err := os.MkdirTemp("", "filestream")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	cookie := transport.NewCookie()
	var nodes [2]*transport.Kernel
	for i, id := range []string{"here", "there"} {
		k, err := transport.Start(ctx, transport.Config{ID: id, Addr: "127.0.0.1:0", Cookie: cookie})
		if err != nil {
			return err
		}
		defer k.Close()
		nodes[i] = k
	}
	here, there := nodes[0], nodes[1]
	if _, err := genserver.Start(there, "files", store(dir)); err != nil {
		return err
	}
	if _, err := here.Connect(ctx, there.Addr()); err != nil {
		return err
	}

	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	name := filepath.Base(path)
	ctx, cancel := context.WithTimeout(ctx, time.Hour) // without a deadline, a call times out after five seconds
	defer cancel()
	got, err := genserver.CallReader[receipt](ctx, here, "files@there", "put", name, f)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "uploaded %d bytes of %s, sha256 %s\n", got.Bytes, name, got.Sum)
	again, err := os.Open(path) // the upload has consumed the first reader
	if err != nil {
		return err
	}
	defer again.Close()
	if _, err := genserver.CallReader[receipt](ctx, here, "files@there", "put", name, again); !errors.Is(err, errExists) {
		return fmt.Errorf("second put of %s: got %v, want %q", name, err, errExists)
	}

	size, body, err := genserver.OpenStream[int64](ctx, here, genserver.Message{Ref: "files@there", Event: "get", Value: name})
	if err != nil {
		return err
	}
	defer body.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, body); err != nil {
		return err
	}
	if back := hex.EncodeToString(sum.Sum(nil)); back != got.Sum {
		return fmt.Errorf("downloaded %s: got sha256 %s, want %s", name, back, got.Sum)
	}
	fmt.Fprintf(out, "downloaded %d bytes, checksum matches\n", size)
	return nil
}
