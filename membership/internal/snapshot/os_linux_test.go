package snapshot_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/clusterluck/clusterluck/membership/internal/snapshot"
)

// A save on a full disk fails without harming the previous state, and saves succeed again
// once there is space.
func TestDiskFull(t *testing.T) {
	dir := t.TempDir()
	store, _, err := snapshot.Open(dir, snapshot.OS{})
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Save(1, []byte("one")); err != nil {
		t.Fatal(err)
	}
	fresh := filepath.Join(dir, "state.new")
	if err := os.Symlink("/dev/full", fresh); err != nil {
		t.Fatal(err)
	}
	err = store.Save(1, []byte("two"))
	want := "write " + fresh + ": no space left on device; free some disk space; the previously saved state is intact"
	if !errors.Is(err, snapshot.ErrFull) || err.Error() != want {
		t.Errorf("error %v, want %s", err, want)
	}
	if err := store.Save(1, []byte("three")); err != nil {
		t.Errorf("with free space again: %v", err)
	}
	store.Close()
	_, found, err := snapshot.Open(dir, snapshot.OS{})
	if err != nil || string(found.State) != "three" || found.Seq != 2 || found.Warning != nil {
		t.Errorf("found %+v, error %v", found, err)
	}
}

// asNobody runs f with the file permissions of the user nobody, if the test runs as root.
// The change applies only to a locked thread, which exits with its goroutine.
func asNobody(t *testing.T, f func()) {
	t.Helper()
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		err := syscall.Setfsuid(65534)
		if err == nil {
			f()
		}
		done <- err
	}()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

func TestUnwritableDirectory(t *testing.T) {
	dir := t.TempDir()
	for _, d := range []string{dir, filepath.Dir(dir)} {
		if err := os.Chmod(d, 0o555); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() { os.Chmod(filepath.Dir(dir), 0o755) })
	asNobody(t, func() {
		for _, tt := range []struct{ dir, want string }{
			{dir, "lock " + filepath.Join(dir, "lock")},
			{filepath.Join(dir, "new"), "create " + filepath.Join(dir, "new")},
		} {
			_, _, err := snapshot.Open(tt.dir, snapshot.OS{})
			want := fmt.Sprintf("%[1]s: permission denied (this process runs as user %[3]d and group %[4]d; %[2]s has owner %[3]d, group %[4]d and mode 0555); "+
				"grant this process's user read and write access, or give this node another directory", tt.want, dir, os.Geteuid(), os.Getegid())
			if !errors.Is(err, fs.ErrPermission) || !strings.HasPrefix(err.Error(), want) {
				t.Errorf("error %v, want %s", err, want)
			}
		}
	})
}
