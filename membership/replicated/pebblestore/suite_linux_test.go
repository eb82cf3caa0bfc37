package pebblestore_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// A disk is a directory, and a function that leaves it only some bytes of room until free is called.
type disk func(t *testing.T) (dir string, fill func(room int) (free func()))

// limitedFiles limits the size of each file of the process.
func limitedFiles(t *testing.T) (string, func(int) func()) {
	var limit syscall.Rlimit
	ok(t, syscall.Getrlimit(syscall.RLIMIT_FSIZE, &limit))
	free := func() { ok(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &limit)) }
	t.Cleanup(free)
	return t.TempDir(), func(room int) func() {
		ok(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: uint64(room), Max: limit.Max}))
		return free
	}
}

// The tests run in a child process, because the limit would also apply to the log that the go command asks for.
func TestFileSizeLimit(t *testing.T) {
	const inChild = "STORAGE_TEST_CHILD"
	if os.Getenv(inChild) != "" {
		t.Run("running", func(t *testing.T) { testFullDisk(t, limitedFiles) })
		t.Run("first start", func(t *testing.T) { testFirstStart(t, limitedFiles) })
		return
	}

	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestFileSizeLimit$", "-test.timeout=5m")
	child.Env = append(os.Environ(), inChild+"=1")
	if out, err := child.CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}

func testFullDisk(t *testing.T, newDisk disk) {
	forBoth(t, func(t *testing.T, open opener) {
		dir, fill := newDisk(t)
		s, written := open.must(t, dir), entries{}
		next := 0
		write := func() error {
			batch := records(next, 100, 1000)
			next += len(batch)
			err := s.Write(batch)
			if err == nil {
				written = union(written, batch)
			}
			written = wantContent(t, s, written, union(written, batch))
			return err
		}

		for _, room := range []int{0, 100 << 10, 300 << 10, 1 << 20} {
			ok(t, write())
			free := fill(room)
			for failures, tries := 0, 0; failures < 3; tries++ {
				if err := write(); err != nil {
					failures++
					if !strings.Contains(err.Error(), s.String()) || strings.Contains(err.Error(), "aside") {
						t.Fatalf("got %v, want an error with the storage's name, and no advice to start empty", err)
					}
				}
				if tries == 200 {
					t.Fatal("writes do not fail")
				}
			}
			free()
			ok(t, write())
		}

		ok(t, s.Close())
		wantContent(t, open.must(t, dir), written)
	})
}

func testFirstStart(t *testing.T, newDisk disk) {
	forBoth(t, func(t *testing.T, open opener) {
		dir, fill := newDisk(t)
		for room := 0; room <= 20<<10; room += 4 << 10 {
			node := filepath.Join(dir, strings.Repeat("n", 1+room>>12))
			free := fill(room)
			if s, err := open(node); err == nil {
				s.Close()
			}
			free()

			s := open.must(t, node)
			ok(t, s.Write(records(0, 10, 100)))
			wantContent(t, s, records(0, 10, 100))
		}
	})
}
