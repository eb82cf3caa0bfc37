//go:build mount

package boltstore_test

import (
	"bytes"
	"flag"
	"fmt"
	"log/slog"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/replicated/boltstore"
)

var cuts = flag.Int("cuts", 40, "number of power cuts in TestPowerCut")

func run(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", name, err, out)
	}
}

// A cut copies the image of a mounted file system, which lacks all that is only in the page cache. Only root can mount one.
func TestPowerCut(t *testing.T) {
	images, disk := t.TempDir(), t.TempDir()
	image, cut := filepath.Join(images, "image"), filepath.Join(images, "cut")
	mount := func() { run(t, "mount", "-o", "loop,commit=600", image, disk) }
	run(t, "mkfs.ext4", "-q", "-b", "4096", "-E", "lazy_itable_init=0,lazy_journal_init=0", image, "32M")
	mount()
	t.Cleanup(func() { run(t, "umount", disk) })

	dir, written := filepath.Join(disk, "new", "node"), 0
	for range *cuts {
		acknowledged := max(written, killWriter(t, dir))
		run(t, "cp", image, cut)
		run(t, "umount", disk)
		ok(t, os.Rename(cut, image))
		mount()

		if _, err := os.Stat(dir); err == nil || acknowledged > 0 {
			written = wantAcknowledged(t, dir, acknowledged)
		}
	}
}

// Each attempt would read the whole file, and fill the volume.
func TestSalvageWaitsForRoom(t *testing.T) {
	data := filled(t, 400)
	dir, resize := mountVolume(t, int64(len(data))+64<<10)
	path := place(t, dir, data)
	var log strings.Builder
	s, err := boltstore.OpenContext(t.Context(), dir, slog.New(slog.NewTextHandler(&log, nil)))
	ok(t, err)
	defer s.Close()
	overwrite(t, path, bytes.Index(data, []byte("value019"))/pageSize*pageSize, make([]byte, pageSize)...)

	// scanFor repeats a scan until it succeeds, and reports whether that has happened in time.
	scanFor := func(d time.Duration) bool {
		for end := time.Now().Add(d); time.Now().Before(end); runtime.Gosched() {
			if _, err := deletions(s); err == nil {
				return true
			}
		}
		return false
	}
	if scanFor(time.Second) || strings.Count(log.String(), "copying its readable entries") != 1 {
		t.Errorf("want one copy, which fails; got the log %.1000s", &log)
	}
	resize(64 << 20)
	if !scanFor(time.Minute) {
		t.Error("the file is not repaired although it has room")
	}
}

// mountVolume returns the directory of a new volume, and a function that changes its size.
func mountVolume(t *testing.T, size int64) (dir string, resize func(size int64)) {
	dir = t.TempDir()
	ok(t, syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprint("size=", size)))
	t.Cleanup(func() { ok(t, syscall.Unmount(dir, 0)) })
	return dir, func(size int64) { ok(t, syscall.Mount("", dir, "", syscall.MS_REMOUNT, fmt.Sprint("size=", size))) }
}

// usedRoom returns the bytes that the files of a volume take.
func usedRoom(t *testing.T, dir string) int64 {
	var volume syscall.Statfs_t
	ok(t, syscall.Statfs(dir, &volume))
	return int64(volume.Blocks-volume.Bfree) * int64(volume.Bsize)
}

func TestSalvageAsksForEnoughRoom(t *testing.T) {
	dir, resize := mountVolume(t, 64<<20)
	s := open(t, dir)
	for i := range 5000 {
		ok(t, s.Write(entries{fmt.Sprintf("key%05d", i): fmt.Appendf(nil, "value%05d%0990d", i, 0)}))
	}
	ok(t, s.Close())

	path := filepath.Join(dir, "replicated.db")
	data, err := os.ReadFile(path)
	ok(t, err)
	overwrite(t, path, bytes.Index(data, []byte("value00100"))/pageSize*pageSize, make([]byte, pageSize)...)
	resize(usedRoom(t, dir))

	_, err = boltstore.Open(dir)
	_, advice, _ := strings.Cut(fmt.Sprint(err), "make room for ")
	var megabytes int64
	if _, scanErr := fmt.Sscan(advice, &megabytes); scanErr != nil {
		t.Fatalf("got %v, want the room that the copy needs", err)
	}
	resize(usedRoom(t, dir) + megabytes*1e6)
	ok(t, open(t, dir).Write(entries{"new": make([]byte, 1000)}))
}

// The free pages were too scattered for a large value once, but other values have used them since.
func TestRefusedWriteDoesNotHideLaterRoom(t *testing.T) {
	const smallKeys, largeKeys, small, large = 4000, 20, 1800, 300_000
	dir, resize := mountVolume(t, 128<<20)
	s := open(t, dir)
	write := func(prefix string, i int, value []byte) error {
		return s.Write(entries{fmt.Sprintf("%s%05d", prefix, i): value})
	}
	fill := func(prefix string, size, most int) (n int) {
		for n < most && write(prefix, n, make([]byte, size)) == nil {
			n++
		}
		return n
	}
	fill("a", small, smallKeys)
	fill("l", large, largeKeys)
	ok(t, s.Close())
	s = open(t, dir)
	resize(usedRoom(t, dir))
	fill("b", small, math.MaxInt)

	for i := range smallKeys {
		if i/8%4 != 0 {
			ok(t, write("a", i, nil))
		}
	}
	fill("c", large, math.MaxInt)
	fill("d", small, math.MaxInt)

	for i := range largeKeys {
		ok(t, write("l", i, nil))
	}
	if n := fill("m", large, math.MaxInt); n < largeKeys/2 {
		t.Errorf("after the deletion of %d large values, only %d fit", largeKeys, n)
	}
}
