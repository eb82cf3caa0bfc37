package atomicfile_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/internal/atomicfile"
)

func text(s string) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := io.WriteString(w, s)
		return err
	}
}

// files lists the names in a directory, to detect leftover temporary files.
func files(t *testing.T, dir string) string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return strings.Join(names, " ")
}

func content(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestWriteReplacesWhole(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "report.html")
	for _, want := range []string{"first, which is longer", "second"} {
		if err := atomicfile.Write(path, text(want)); err != nil {
			t.Fatal(err)
		}
		if got := content(t, path); got != want {
			t.Errorf("the file holds %q, want %q", got, want)
		}
	}
	if got := files(t, dir); got != "report.html" {
		t.Errorf("the folder holds %s, want report.html alone", got)
	}
}

// A failed write must leave the previous file intact.
func TestWriteKeepsTheOldFileWhenWritingFails(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "report.html")
	if err := atomicfile.Write(path, text("old")); err != nil {
		t.Fatal(err)
	}
	broken := errors.New("broken in the middle")
	err := atomicfile.Write(path, func(w io.Writer) error {
		if _, err := io.WriteString(w, strings.Repeat("half", 1<<16)); err != nil {
			return err
		}
		return broken
	})
	if !errors.Is(err, broken) || !strings.Contains(err.Error(), path) {
		t.Errorf("WriteFile = %v, want the cause and the name of the file", err)
	}
	if got := content(t, path); got != "old" {
		t.Errorf("the file holds %q, want what it held before", got)
	}
	if got := files(t, dir); got != "report.html" {
		t.Errorf("the folder holds %s, want report.html alone", got)
	}
}

func TestWriteCleansUpWhenWritingPanics(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "out.json")
	if err := atomicfile.Write(path, text("old")); err != nil {
		t.Fatal(err)
	}
	func() {
		defer func() {
			if recover() == nil {
				t.Error("the panic of the writer was lost")
			}
		}()
		_ = atomicfile.Write(path, func(io.Writer) error { panic("broken promise") })
	}()
	if got := content(t, path); got != "old" {
		t.Errorf("the file holds %q, want what it held before", got)
	}
	if got := files(t, dir); got != "out.json" {
		t.Errorf("the folder holds %s, want out.json alone", got)
	}
}

func TestWriteErrorsNameTheCause(t *testing.T) {
	dir := t.TempDir()
	for _, path := range []string{filepath.Join(dir, "none", "report.html"), dir} {
		err := atomicfile.Write(path, text("x"))
		if err == nil || !strings.HasPrefix(err.Error(), "write "+path+": ") {
			t.Errorf("Write(%s) = %v, want an error that names it", path, err)
		}
		if err != nil && strings.Contains(err.Error(), ".tmp") {
			t.Errorf("the error names a temporary file: %v", err)
		}
	}
}

func TestWriteKeepsLinksAndModes(t *testing.T) {
	if runtime.GOOS == "windows" {
		return // on Windows, links need a privilege and modes differ
	}
	dir := t.TempDir()
	target, link := filepath.Join(dir, "target"), filepath.Join(dir, "link")
	if err := os.WriteFile(target, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(target, link); err != nil {
		t.Fatal(err)
	}
	if err := atomicfile.Write(link, text("new")); err != nil {
		t.Fatal(err)
	}
	if got := content(t, target); got != "new" {
		t.Errorf("the target holds %q, want new", got)
	}
	info, err := os.Lstat(target)
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the target has mode %v, %v; want 0600 as before", info.Mode(), err)
	}
	if info, err := os.Lstat(link); err != nil || info.Mode().IsRegular() {
		t.Errorf("the link became %v, %v", info.Mode(), err)
	}
}
