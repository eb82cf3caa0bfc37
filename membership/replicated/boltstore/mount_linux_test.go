//go:build mount

package boltstore_test

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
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
