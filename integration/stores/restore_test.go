//go:build unix

package stores_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// runScript runs shell commands in dir, with additional environment variables.
func runScript(t *testing.T, dir, script string, env ...string) {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// checkRestore takes a backup between two updates. Restore returns a store on the restored database.
func checkRestore(t *testing.T, store fullStore, backup func(), restore func() fullStore) {
	m := entity.Message{ID: strings.Repeat("1", 32), Kind: "kind", Key: "key", Method: "m"}
	version := commit(t, store, entity.Commit{Key: "key", State: []byte("saved"), Send: []entity.Message{m}, SetAlarm: true, Alarm: time.Unix(1, 0)})
	backup()
	version = commit(t, store, entity.Commit{Key: "key", Old: version, State: []byte("later"), Consume: []string{m.ID}, SetAlarm: true})
	commit(t, store, entity.Commit{Key: "created later", State: make([]byte, 100_000)})

	store = restore()
	r, err := store.Fetch(t.Context(), "kind", "key")
	if err != nil || string(r.State) != "saved" || r.Version <= version {
		t.Errorf("Fetch = %q at version %d, %v, want the saved state at a version above %d", r.State, r.Version, err, version)
	}
	if page, _, err := store.Scan(t.Context(), "kind", "", 10); err != nil || len(page) != 1 {
		t.Errorf("got %d keys and error %v, want 1", len(page), err)
	}
	if b, err := store.Backlog(t.Context(), "kind"); err != nil || b.Messages != 1 || b.LateAlarms != 1 {
		t.Errorf("Backlog = %+v, %v, want the saved message and alarm", b, err)
	}
	commit(t, store, entity.Commit{Key: "key", Old: r.Version, Consume: []string{m.ID}})
}

func TestSQLiteRestoreFollowsThePage(t *testing.T) {
	path := newFile(t)
	live, stopped := filepath.Dir(path), t.TempDir()
	store, db := openSQLite(t, path)
	backup := func() {
		execute(t, db, strings.Replace(manualBlock(t, "sql", "VACUUM INTO"), "backup.db", filepath.Join(stopped, "backup.db"), 1))
	}
	checkRestore(t, store, backup, func() fullStore {
		// A host that is killed leaves these files, with the latest commits in the log.
		runScript(t, live, `cp entities.db entities.db-wal entities.db-shm "$TO"`, "TO="+stopped)
		runScript(t, stopped, manualBlock(t, "sh", "mkdir replaced"))
		store, db := openSQLite(t, filepath.Join(stopped, "entities.db"))
		execute(t, db, manualBlock(t, "sql", "UPDATE clusterluck_entities SET version = max"))
		var verdict string
		if must(t, db.QueryRow(`PRAGMA integrity_check`).Scan(&verdict)); verdict != "ok" {
			t.Errorf("integrity check: %s", verdict)
		}
		return store
	})
}
