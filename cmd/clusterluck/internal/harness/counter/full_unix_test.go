//go:build unix

package counter_test

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/counter"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// start runs a node with the counter stored in dir.
func start(t *testing.T, dir string) *transport.Kernel {
	t.Helper()
	k, err := transport.Start(t.Context(), transport.Config{ID: "a", Addr: "127.0.0.1:0", Insecure: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.Abort)
	if _, err := counter.Start(k, dir); err != nil {
		t.Fatal(err)
	}
	return k
}

// A partially written entry must be removed, or the following entries would be misaligned.
func TestCounterOnAFullDisk(t *testing.T) {
	dir := t.TempDir()
	k := start(t, dir)
	add := func(want uint64) {
		t.Helper()
		got, err := genserver.Call[counter.Count](t.Context(), k, counter.Name, counter.Add, want)
		if (err == nil) != (want > 0) || got.Total != want {
			t.Errorf("counts to %d, %v; want %d", got.Total, err, want)
		}
	}
	var was syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &was); err != nil {
		t.Fatal(err)
	}
	for i := range uint64(3) {
		add(i + 1)
		info, err := os.Stat(filepath.Join(dir, "counter.log"))
		if err != nil {
			t.Fatal(err)
		}
		full := was
		full.Cur = uint64(info.Size()) + 1 // less than an entry
		if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &full); err != nil {
			t.Fatal(err)
		}
		add(0)
		if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &was); err != nil {
			t.Fatal(err)
		}
	}
	k.Abort()
	k = start(t, dir)
	add(4)
}
