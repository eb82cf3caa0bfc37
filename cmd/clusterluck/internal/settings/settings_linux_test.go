package settings_test

import (
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
)

// A system service may have no access to home directories, and neither has a user who switched
// accounts and kept HOME. That means no settings, but an unreadable file in an accessible
// directory is still an error.
func TestInaccessibleHomeDirectory(t *testing.T) {
	home := t.TempDir()
	if err := os.Chmod(filepath.Dir(home), 0o711); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(home, "config.json")
	if err := os.WriteFile(path, []byte("{}"), 0); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		mode  os.FileMode
		must  bool
		fails bool
	}{
		{0, false, false},
		{0, true, true},
		{0o711, false, true},
	} {
		if err := os.Chmod(home, tt.mode); err != nil {
			t.Fatal(err)
		}
		if err := readAsNobody(path, tt.must); (err != nil) != tt.fails {
			t.Errorf("in a directory of mode %v, must %v: %v", tt.mode, tt.must, err)
		}
	}
}

// readAsNobody reads a config file with the file permissions of the user nobody, if the test
// runs as root. The change applies only to a locked thread, which exits with its goroutine.
func readAsNobody(path string, must bool) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		err := syscall.Setfsuid(65534)
		if err == nil {
			_, err = settings.Read(path, must)
		}
		done <- err
	}()
	return <-done
}

// A path through a file names no config file, as with HOME=/dev/null.
func TestFileInPlaceOfTheConfigDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "clusterluck")
	if err := os.WriteFile(dir, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, must := range []bool{false, true} {
		if _, err := settings.Read(filepath.Join(dir, "config.json"), must); (err != nil) != must {
			t.Errorf("with must %v: %v", must, err)
		}
	}
}
