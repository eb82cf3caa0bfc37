package stores_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// inChild runs the calling test again in a process that has no privileges. It
// returns true in that process.
func inChild(t *testing.T) bool {
	const variable = "STORES_TEST_CHILD"
	if os.Getenv(variable) != "" {
		if os.Geteuid() == 0 { // root ignores the modes of files
			must(t, syscall.Setuid(65534))
		}
		return true
	}
	// Not t.TempDir, whose parent an unprivileged user may be unable to enter.
	dir, err := os.MkdirTemp("", "sqlitestore")
	must(t, err)
	defer os.RemoveAll(dir)
	must(t, os.Chmod(dir, 0o777))
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), variable+"=1", "TMPDIR="+dir, "GOTMPDIR="+dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	return false
}

// The project's container image has no writable directory except a volume.
func TestSQLiteNeedsNoTemporaryDirectory(t *testing.T) {
	if !inChild(t) {
		return
	}
	const n = 4
	store, db := openSQLite(t, newFile(t))
	db.SetMaxIdleConns(0) // each call must prepare its own connection

	// The pragma applies to the whole process. Temporary files have no names, so only a watch sees them.
	dir := t.TempDir()
	execute(t, db, `PRAGMA temp_store_directory = '`+dir+`'`)
	watch, err := syscall.InotifyInit1(syscall.IN_NONBLOCK)
	must(t, err)
	defer syscall.Close(watch)
	_, err = syscall.InotifyAddWatch(watch, dir, syscall.IN_CREATE|syscall.IN_MODIFY)
	must(t, err)

	c := entity.Commit{Key: "key"}
	for i := range n {
		c.Send = append(c.Send, entity.Message{ID: fmt.Sprintf("%032x", i), Kind: "kind", Key: "key", Method: "m", Body: make([]byte, 1<<20)})
	}
	commit(t, store, c)
	for _, m := range c.Send {
		_, err := store.Retry(t.Context(), m.ID)
		must(t, err)
	}
	if rows, err := store.Claim(t.Context(), "kind", n); err != nil || len(rows) != n {
		t.Errorf("got %d rows and error %v from Claim, want %d", len(rows), err, n)
	}
	if rows, err := store.Pending(t.Context(), "kind", n); err != nil || len(rows) != n {
		t.Errorf("got %d rows and error %v from Pending, want %d", len(rows), err, n)
	}
	if size, _ := syscall.Read(watch, make([]byte, 4096)); size > 0 {
		t.Error("SQLite wrote a temporary file")
	}
}

// SQLite opens a file that it cannot write for reading only, and that connection stays so.
func TestSQLiteRecoversFromAReadOnlyFile(t *testing.T) {
	if !inChild(t) {
		return
	}
	path := newFile(t)
	store, db := openSQLite(t, path)
	swap(t, store, 0, "first")
	chmod := func(mode os.FileMode) {
		files, _ := filepath.Glob(path + "*")
		for _, file := range files {
			must(t, os.Chmod(file, mode))
		}
	}
	db.SetMaxIdleConns(0)
	chmod(0o400)
	db.SetMaxIdleConns(2)
	_, err := store.Swap(t.Context(), "kind", "key", 1, nil)
	if wantError(t, err, "readonly"); outcomeOf(err) != "failed" {
		t.Errorf("got error %v, want ErrStore", err)
	}
	chmod(0o600)
	swap(t, store, 1, "second")
}
