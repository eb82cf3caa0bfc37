package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

func recordOf(key, value string) record {
	r := record{Key: key}
	testenv.Must(r.State.Put(nil, "actor", value))
	return r
}

// A crash in the middle of a write leaves the old record.
func TestDiskAfterACrash(t *testing.T) {
	d := disk{t.TempDir(), (*os.File).Sync}
	_, _, err := d.load()
	err = errors.Join(err, d.writeKey(recordOf("a", "1")), d.writeKey(recordOf("a", "2")), d.writeProgress(progress{Collections: 7}))
	if err = errors.Join(err, os.WriteFile(filepath.Join(d.dir, tempFile), []byte("half"), 0o600)); err != nil {
		t.Fatal(err)
	}

	keys, p, err := d.load()
	if len(keys) != 1 || !slices.Equal(valuesOf(keys["a"]), []string{"2"}) || p.Collections != 7 || err != nil {
		t.Errorf("the disk has %v and %+v, %v; want the value 2 and the progress", keys, p, err)
	}
}

// A replica that started without a damaged record would vote as if it had never stored it.
func TestDamagedFileIsNamed(t *testing.T) {
	for _, name := range []string{progressFile, filepath.Join(keysDir, "x")} {
		d := disk{dir: t.TempDir()}
		_, _, err := d.load()
		if err = errors.Join(err, os.WriteFile(filepath.Join(d.dir, name), nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		if _, _, err := d.load(); !strings.Contains(fmt.Sprint(err), name) {
			t.Errorf("got %v, want an error that names %s", err, name)
		}
	}
}

// To survive a power failure, the new file must be synced before the rename, and the
// directory before the write returns.
func TestDiskSyncsInOrder(t *testing.T) {
	d := disk{dir: t.TempDir()}
	var syncs []string // each synced file, with the number of keys at that time
	d.sync = func(f *os.File) error {
		keys, _, err := d.load()
		syncs = append(syncs, fmt.Sprint(filepath.Base(f.Name()), " ", len(keys)))
		return err
	}
	if err := d.writeKey(recordOf("a", "1")); err != nil {
		t.Error(err)
	}
	want := []string{"new.kv 0", "keys 1"}
	if runtime.GOOS == "windows" {
		want = want[:1] // it cannot sync a directory
	}
	if !slices.Equal(syncs, want) {
		t.Errorf("synced %q, want %q", syncs, want)
	}

	for good := range syncs {
		d.sync = func(*os.File) error {
			if good--; good < 0 {
				return os.ErrInvalid
			}
			return nil
		}
		if err := d.writeKey(recordOf("a", "1")); !errors.Is(err, os.ErrInvalid) {
			t.Errorf("when a sync fails, the write returns %v", err)
		}
	}
}
