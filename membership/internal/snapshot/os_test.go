package snapshot_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/membership/internal/snapshot"
)

func TestStateSurvivesReopen(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "not", "there", "yet")
	for i, want := range []string{"", "one", "two", "three"} {
		store, found, err := snapshot.Open(dir, snapshot.OS{})
		if err != nil {
			t.Fatal(err)
		}
		if string(found.State) != want || found.Seq != uint64(i) || found.Warning != nil {
			t.Errorf("found %q, sequence %d, warning %v, want %q, %d", found.State, found.Seq, found.Warning, want, i)
		}
		if err := store.Save(1, []byte([]string{"one", "two", "three", "four"}[i])); err != nil {
			t.Fatal(err)
		}
		if err := store.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// A leftover temporary file, from a killed process or another program, must not become
// part of the next state.
func TestSaveOverwritesLeftoverTempFile(t *testing.T) {
	dir := t.TempDir()
	store, _, err := snapshot.Open(dir, snapshot.OS{})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "state.new"), make([]byte, 1000), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := store.Save(1, []byte("one")); err != nil {
		t.Fatal(err)
	}
	store.Close()
	store, found, err := snapshot.Open(dir, snapshot.OS{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	if string(found.State) != "one" {
		t.Errorf("found %q, want one", found.State)
	}
}

// Two nodes that share a directory would overwrite each other's states.
func TestDirectoryLockIsExclusive(t *testing.T) {
	dir := t.TempDir()
	first, _, err := snapshot.Open(dir, snapshot.OS{})
	if err != nil {
		t.Fatal(err)
	}
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	_, _, err = snapshot.Open(dir, snapshot.OS{})
	want := fmt.Sprintf("lock %s: in use by process %d on host %q; stop that process, or give this node a directory of its own",
		filepath.Join(dir, "lock"), os.Getpid(), host)
	if !errors.Is(err, snapshot.ErrHeld) || err.Error() != want {
		t.Errorf("error %v, want %s", err, want)
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	second, _, err := snapshot.Open(dir, snapshot.OS{})
	if err != nil {
		t.Fatalf("after the first was closed: %v", err)
	}
	second.Close()
}

func TestOpenBelowAFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{file, filepath.Join(file, "dir")} {
		_, _, err := snapshot.Open(dir, snapshot.OS{})
		var e *snapshot.Error
		if !errors.As(err, &e) || e.Help == "" {
			t.Errorf("open %s: %v, want an Error", dir, err)
		}
	}
}

// The header bounds how much of a file is read, so a huge damaged file cannot
// exhaust memory, and a state of any size still loads.
func TestReadFileStopsAfterTheState(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state.a")
	whole := snapshot.AppendFile(nil, 1, 7, make([]byte, 1<<20))
	for _, tt := range []struct {
		file []byte
		size int64
		want string
	}{
		{whole, int64(len(whole)), "<nil>"},
		{whole, 64 << 20, "at least 4096 trailing bytes"},
		{whole, 100, "truncated by"},
		{whole[:24], 64 << 20, "header checksum mismatch"},
		{nil, 64 << 20, "not a node state file"},
		{whole, 10, "truncated header"},
	} {
		if err := errors.Join(os.WriteFile(path, tt.file, 0o600), os.Truncate(path, tt.size)); err != nil {
			t.Fatal(err)
		}
		data, err := snapshot.OS{}.ReadFile(path)
		if err != nil || len(data) > 2<<20 {
			t.Fatalf("%s: read %d bytes, error %v", tt.want, len(data), err)
		}
		if _, _, err := snapshot.ParseFile(data); !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("got %v, want %q", err, tt.want)
		}
	}
}
