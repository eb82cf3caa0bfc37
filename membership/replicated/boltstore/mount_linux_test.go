//go:build mount

package boltstore_test

import (
	"bytes"
	"flag"
	"fmt"
	"log/slog"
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
	data, dir := filled(t, 400), t.TempDir()
	ok(t, syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprint("size=", len(data)+64<<10)))
	t.Cleanup(func() { ok(t, syscall.Unmount(dir, 0)) })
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
	ok(t, syscall.Mount("", dir, "", syscall.MS_REMOUNT, "size=64m"))
	if !scanFor(time.Minute) {
		t.Error("the file is not repaired although it has room")
	}
}
