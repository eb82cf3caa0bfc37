package cli_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
)

func TestWriteFileIsAtomic(t *testing.T) {
	dir := t.TempDir()
	path, link := filepath.Join(dir, "file"), filepath.Join(dir, "link")
	wantMode, wantEntries := os.FileMode(0o600), 2
	if runtime.GOOS == "windows" { // a link needs a privilege, and a mode only shows whether the file is read-only
		link, wantMode, wantEntries = path, 0o666, 1
	} else if err := os.Symlink(path, link); err != nil {
		t.Fatal(err)
	}
	write := func(text string, err error) func(io.Writer) error {
		return func(w io.Writer) error {
			_, failed := io.WriteString(w, text)
			return errors.Join(failed, err)
		}
	}
	if err := cli.WriteFile(path, write("old", nil)); err != nil {
		t.Fatal(err)
	}
	broken := errors.New("broken")
	if err := cli.WriteFile(link, write("half", broken)); !errors.Is(err, broken) {
		t.Errorf("a failing write returned %v", err)
	}
	if data, err := os.ReadFile(path); err != nil || string(data) != "old" {
		t.Errorf("the file has %q after it, error %v", data, err)
	}
	if err := cli.WriteFile(link, write("new", nil)); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(path)
	if data, failed := os.ReadFile(path); err != nil || failed != nil || string(data) != "new" || info.Mode().Perm() != wantMode {
		t.Errorf("the file has %q and mode %v, errors %v, %v", data, info.Mode(), err, failed)
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != wantEntries {
		t.Errorf("the directory has %v, error %v", entries, err)
	}
}
