package snapshot_test

import (
	"cmp"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/membership/internal/snapshot"
)

// saved returns a disk on which the given states were saved in order, and the paths of the
// newest state file and of the previous one.
func saved(t *testing.T, states ...string) (d *disk, newest, before string) {
	t.Helper()
	d = newDisk(1)
	store, _, err := snapshot.Open(home, d)
	if err != nil {
		t.Fatal(err)
	}
	for _, state := range states {
		if err := store.Save(1, []byte(state)); err != nil {
			t.Fatal(err)
		}
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	newest, before = home+"/state.a", home+"/state.b"
	if len(states)%2 == 0 {
		newest, before = before, newest
	}
	return d, newest, before
}

// overwrite replaces the contents of a file, or removes the file if they are nil.
func (d *disk) overwrite(t *testing.T, name string, file []byte) {
	t.Helper()
	n := &node{memory: file, platter: file}
	if file == nil {
		n = nil
	}
	if err := d.set(name, n); err != nil {
		t.Fatal(err)
	}
}

func (d *disk) content(t *testing.T, name string) []byte {
	t.Helper()
	b, err := d.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// If the newest file is corrupted or truncated at any byte, Open returns the previous
// state with a warning, and never a state that was not saved.
func TestDamageAtEveryByte(t *testing.T) {
	d, newest, _ := saved(t, "one", "two", "three")
	whole := d.content(t, newest)
	check := func(file []byte, what string, at int) {
		t.Helper()
		d.overwrite(t, newest, file)
		store, found, err := snapshot.Open(home, d)
		if err != nil {
			t.Fatalf("byte %d %s: %v", at, what, err)
		}
		var e *snapshot.Error
		var damage *snapshot.DamageError
		if string(found.State) != "two" || !errors.As(found.Warning, &e) || e.Path != filepath.FromSlash(newest) || !errors.As(e, &damage) {
			t.Fatalf("byte %d %s: found %q, warning %v", at, what, found.State, found.Warning)
		}
		store.Close()
	}
	for at := range whole {
		for bit := range 8 {
			file := []byte(string(whole))
			file[at] ^= 1 << bit
			check(file, "altered", at)
		}
		check(whole[:at], "missing", at)
	}
}

// Open recovers from each kind of damage to the directory with one warning, and the next
// two saves repair the directory.
func TestDamageIsReportedAndRepaired(t *testing.T) {
	tests := []struct {
		name     string
		disorder func(t *testing.T, d *disk, newest, before string)
		state    string
		warning  string
	}{
		{
			"newest damaged",
			func(t *testing.T, d *disk, newest, _ string) { d.overwrite(t, newest, d.content(t, newest)[:38]) },
			"three",
			"read /var/lib/node/state.b: damaged at byte 38: truncated by 2 bytes; state 4 is lost; using state 3",
		},
		{
			"newest damaged beyond recognition",
			func(t *testing.T, d *disk, newest, _ string) { d.overwrite(t, newest, []byte{}) },
			"three",
			"read /var/lib/node/state.b: damaged at byte 0: truncated header; using state 3, which may not be the latest",
		},
		{
			"the one before damaged",
			func(t *testing.T, d *disk, _, before string) {
				d.overwrite(t, before, append(d.content(t, before), 0))
			},
			"four",
			"read /var/lib/node/state.a: damaged at byte 41: 1 trailing bytes; using the newer state 4",
		},
		{
			"newest missing",
			func(t *testing.T, d *disk, newest, _ string) { d.overwrite(t, newest, nil) },
			"three",
			"read /var/lib/node/state.b: missing; using state 3, which may not be the latest",
		},
		{
			"the newest put back from a copy of long ago",
			func(t *testing.T, d *disk, newest, _ string) {
				d.overwrite(t, newest, snapshot.AppendFile(nil, 1, 1, []byte("old")))
			},
			"three",
			"read /var/lib/node/state.b: holds state 1, but the other file holds state 3: stale, possibly restored from an old copy; using the newer state",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			d, newest, before := saved(t, "one", "two", "three", "four")
			tt.disorder(t, d, newest, before)
			for i, want := range []string{tt.warning, "", ""} {
				store, found, err := snapshot.Open(home, d)
				if err != nil {
					t.Fatal(err)
				}
				got := ""
				if found.Warning != nil {
					got = filepath.ToSlash(found.Warning.Error())
				}
				if got != want {
					t.Errorf("start %d: warning %q, want %q", i, got, want)
				}
				if i == 0 && string(found.State) != tt.state {
					t.Errorf("found %q, want %q", found.State, tt.state)
				}
				if err := store.Save(1, []byte("next")); err != nil {
					t.Fatal(err)
				}
				store.Close()
			}
		})
	}
}

// An unreadable state must be an error, not an empty state. Otherwise the node would start
// without changes that it has acknowledged.
func TestOpenRejectsUnusableState(t *testing.T) {
	later := snapshot.AppendFile(nil, 1, 9, []byte("of tomorrow"))
	later[11] = snapshot.Version + 1
	binary.BigEndian.PutUint32(later[32:], crc32.Checksum(later[:32], crc32.MakeTable(crc32.Castagnoli)))
	tests := []struct {
		name    string
		prepare func(t *testing.T, d *disk, newest, before string)
		want    string
	}{
		{
			"both damaged",
			func(t *testing.T, d *disk, newest, before string) {
				d.overwrite(t, newest, []byte("x"))
				d.overwrite(t, before, []byte("cluckmem"))
			},
			"read /var/lib/node/state.b: damaged at byte 0: not a node state file; " +
				"/var/lib/node/state.a is also unusable (damaged at byte 8: truncated header); " +
				"remove both files to start as a new node",
		},
		{
			"one damaged, the other missing",
			func(t *testing.T, d *disk, newest, before string) {
				d.overwrite(t, newest, nil)
				d.overwrite(t, before, []byte("x"))
			},
			"read /var/lib/node/state.a: damaged at byte 0: not a node state file; " +
				"/var/lib/node/state.b is also unusable (file does not exist); remove both files to start as a new node",
		},
		{
			"written by a later version",
			func(t *testing.T, d *disk, _, before string) { d.overwrite(t, before, later) },
			"read /var/lib/node/state.a: unsupported format version 3; this program reads versions 1 to 2; " +
				"run the version that wrote it, or remove the directory to start as a new node",
		},
		{
			"held",
			func(t *testing.T, d *disk, _, _ string) { d.locked = true },
			"lock /var/lib/node/lock: in use; stop that process, or give this node a directory of its own",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			d, newest, before := saved(t, "one", "two")
			tt.prepare(t, d, newest, before)
			held := d.locked
			_, found, err := snapshot.Open(home, d)
			if err == nil || filepath.ToSlash(err.Error()) != tt.want {
				t.Errorf("found %q and error %v, want %s", found.State, err, tt.want)
			}
			if d.locked != held {
				t.Error("the lock was not given back")
			}
		})
	}
}

func TestFirstStartFindsNothing(t *testing.T) {
	_, found, err := snapshot.Open(home, newDisk(1))
	if err != nil || found.State != nil || found.Seq != 0 || found.Warning != nil {
		t.Errorf("found %+v, error %v", found, err)
	}
}

// An unreadable parent directory is common, and must be tolerated. An unreadable state
// file must be an error rather than count as lost, since a chmod would bring it back.
func TestOpenWithoutPermission(t *testing.T) {
	d, newest, _ := saved(t, "one", "two")
	for _, tt := range []struct{ path, want string }{
		{"/var", ""},
		{home, "sync " + home},
		{newest, "read " + newest},
	} {
		store, _, err := snapshot.Open(home, guarded{d, tt.path})
		switch {
		case err == nil:
			store.Close()
			if tt.want != "" {
				t.Errorf("without permission for %s: no error", tt.path)
			}
		case tt.want == "":
			t.Error(err)
		default:
			const help = ": permission denied; grant this process's user read and write access, or give this node another directory"
			if got := filepath.ToSlash(err.Error()); !errors.Is(err, fs.ErrPermission) || got != tt.want+help {
				t.Errorf("error %v, want %s", err, tt.want+help)
			}
		}
	}
}

// The files are intact, so the error must not advise their removal. Nor may the older state replace the newest.
func TestOpenWithTooFewDescriptors(t *testing.T) {
	d, newest, _ := saved(t, "one", "two")
	_, _, err := snapshot.Open(home, exhausted{d, newest})
	if !errors.Is(err, errNoDescriptors) || strings.Contains(err.Error(), "remove") {
		t.Errorf("got the error %v, want one without advice to remove a file", err)
	}
}

var errNoDescriptors = errors.New("too many open files")

// An exhausted is a disk on which reading one path fails for lack of descriptors.
type exhausted struct {
	*disk
	path string
}

func (d exhausted) ReadFile(path string) ([]byte, error) {
	if filepath.ToSlash(path) == d.path {
		return nil, &fs.PathError{Op: "open", Path: path, Err: errNoDescriptors}
	}
	return d.disk.ReadFile(path)
}

// A guarded is a disk on which one path cannot be opened.
type guarded struct {
	*disk
	path string
}

func (d guarded) check(path string) error {
	if filepath.ToSlash(path) == d.path {
		return &fs.PathError{Op: "open", Path: path, Err: fs.ErrPermission}
	}
	return nil
}

func (d guarded) SyncDir(dir string) error {
	return cmp.Or(d.check(dir), d.disk.SyncDir(dir))
}

func (d guarded) ReadFile(name string) ([]byte, error) {
	if err := d.check(name); err != nil {
		return nil, err
	}
	return d.disk.ReadFile(name)
}
