package pebblestore_test

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/record"

	"github.com/clusterluck/clusterluck/membership/replicated/pebblestore"
)

// stored returns the files of a storage with 1,000 records in a table, and 1,000 in a log. Each has a state.
func stored(t *testing.T) (files, content entries) {
	t.Helper()
	dir, content := t.TempDir(), entries{}
	for i, state := range []string{"first state", "second state"} {
		s := openPebble.must(t, dir)
		for j := range 50 {
			batch := records(1000*i+20*j, 20, 200)
			if j == 10 {
				batch["state"] = []byte(state)
			}
			ok(t, s.Write(batch))
			maps.Copy(content, batch)
		}
		ok(t, s.Close())
	}
	return filesOf(t, dir), content
}

// largest returns the name of the largest file with a suffix.
func largest(files entries, suffix string) (found string) {
	for name, data := range files {
		if strings.HasSuffix(name, suffix) && len(data) > len(files[found]) {
			found = name
		}
	}
	return found
}

// changed returns the files with the result of f for one of them.
func changed(files entries, name string, f func(data []byte) []byte) entries {
	return union(files, entries{name: f(slices.Clone(files[name]))})
}

// threeFaults changes two bytes, and zeroes a page.
func threeFaults(data []byte) []byte {
	data[100] ^= 1
	clear(data[len(data)/2:][:4096])
	data[len(data)*3/4] ^= 1
	return data
}

// wantMost checks that the storage has the state and no changed entry, and lacks at most some entries.
func wantMost(t *testing.T, s storage, content entries, lacking int) {
	t.Helper()
	got, err := contentOf(s)
	ok(t, err)
	if got["state"] == nil || !same(union(content, got), content) || len(got) < len(content)-lacking {
		t.Errorf("got %d of %d entries, and the state %q; want all but %d, unchanged", len(got), len(content), got["state"], lacking)
	}
}

func TestSalvageLosesOnlyTheDamagedEntries(t *testing.T) {
	files, content := stored(t)
	table, log, seal := largest(files, ".sst"), largest(files, ".log"), largest(files, "CLOSED")
	tests := []struct {
		name    string
		files   entries
		lacking int
	}{
		{"blocks of a table", changed(files, table, threeFaults), 100},
		{"batches of a log", changed(files, log, threeFaults), 80},
		{"batches of a log, after a kill", union(changed(files, log, threeFaults), entries{seal: nil}), 80},
		{"the footer of a table", changed(files, table, func(data []byte) []byte { return data[:len(data)-9] }), 1000},
		{"the seal", changed(files, seal, func(data []byte) []byte { return make([]byte, len(data)) }), 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			dir := restore(t, tt.files)
			s := openPebble.must(t, dir)
			wantMost(t, s, content, tt.lacking)
			ok(t, s.Close())
			wantMost(t, openPebble.must(t, dir), content, tt.lacking)
			if left, _ := filepath.Glob(s.String() + ".*"); !slices.Equal(left, []string{s.String() + ".damaged"}) {
				t.Errorf("got %q, want only the damaged directory", left)
			}
		})
	}
}

// An older state has forgotten views and votes, and nothing would show that.
func TestSalvageNeverShowsAnOlderState(t *testing.T) {
	files, _ := stored(t)
	damageState := func(files entries) entries {
		for name, data := range files {
			if at := bytes.Index(data, []byte("second state")); at >= 0 {
				data[at] ^= 1
				files[name] = data
			}
		}
		return files
	}
	flushed := restore(t, files)
	ok(t, openPebble.must(t, flushed).Close())

	for place, files := range map[string]entries{"log": damageState(files), "table": damageState(filesOf(t, flushed))} {
		dir := restore(t, files)
		s, err := openPebble(dir)
		if err == nil {
			_, err = contentOf(s)
			ok(t, s.Close())
		} else if !same(filesOf(t, dir), files) {
			t.Errorf("%s: Open has changed the files that it refuses", place)
		}
		if err == nil || !strings.Contains(err.Error(), "keep the directory") {
			t.Errorf("%s: got %v, want an error with the remedy", place, err)
		}
	}
}

// withoutSeal returns the files as a kill leaves them, and the name of the current manifest.
func withoutSeal(files entries) (_ entries, manifest string) {
	maps.DeleteFunc(files, func(name string, _ []byte) bool { return filepath.Base(name) == "CLOSED" })
	for name := range files {
		if strings.HasPrefix(filepath.Base(name), "MANIFEST") {
			manifest = max(manifest, name)
		}
	}
	return files, manifest
}

// Pebble would take the damage for a torn write, and delete the table that the last record names.
func TestDamagedManifestAfterAKillLosesNothing(t *testing.T) {
	files, _ := stored(t)
	files, manifest := withoutSeal(files)
	table := largest(files, ".sst")
	for back := 1; back <= len(files[manifest]); back++ {
		files := changed(files, manifest, func(data []byte) []byte {
			data[len(data)-back] ^= 1
			return data
		})
		dir := restore(t, files)
		if s, err := openPebble(dir); err == nil {
			ok(t, s.Close())
			isTable := func(data []byte) bool { return bytes.Equal(data, files[table]) }
			if !slices.ContainsFunc(slices.Collect(maps.Values(filesOf(t, dir))), isTable) {
				t.Errorf("byte -%d: the table is gone", back)
			}
		} else if !same(filesOf(t, dir), files) {
			t.Errorf("byte -%d: Open has changed the files that it refuses with %v", back, err)
		}
	}
}

func TestMissingMarkerAfterAKillLosesNothing(t *testing.T) {
	files, _ := stored(t)
	files, _ = withoutSeal(files)
	maps.DeleteFunc(files, func(name string, _ []byte) bool { return strings.Contains(name, "marker.manifest") })
	dir := restore(t, files)
	if _, err := openPebble(dir); err == nil || !same(filesOf(t, dir), files) {
		t.Errorf("got %v, want an error and unchanged files", err)
	}
}

func TestDamagedLogAfterAKillLosesOneBatch(t *testing.T) {
	files, content := stored(t)
	files, _ = withoutSeal(files)
	files = changed(files, largest(files, ".log"), func(data []byte) []byte {
		data[len(data)-20_000] ^= 1
		return data
	})
	s := openPebble.must(t, restore(t, files))
	defer s.Close()
	wantMost(t, s, content, 20)
}

// A copy of the entries would need room, which a crash must not.
func TestTornManifestOpensInPlace(t *testing.T) {
	files, content := stored(t)
	files, manifest := withoutSeal(files)
	const sector = 512
	size := sector - len(files[manifest])%sector + sector
	firstSectors := append([]byte{1, 2, 3, 4, 0, 8, 1}, bytes.Repeat([]byte{1}, size-7)...) // of a record of 2 KiB
	for _, tail := range [][]byte{files[manifest][:20], make([]byte, 60), append(firstSectors, make([]byte, 7+2048-size)...)} {
		files := changed(files, manifest, func(data []byte) []byte { return append(data, tail...) })
		dir := restore(t, files)
		s := openPebble.must(t, dir)
		wantMost(t, s, content, 0)
		ok(t, s.Close())
		if _, err := os.Stat(filepath.Join(dir, "replicated.db.damaged")); err == nil {
			t.Errorf("a tail of %d bytes has caused a salvage", len(tail))
		}
	}
}

// Before the migration, boltstore has salvaged its file and kept the original.
func TestTornManifestOpensBesideADamagedFile(t *testing.T) {
	files, content := stored(t)
	files, manifest := withoutSeal(files)
	files = changed(files, manifest, func(data []byte) []byte { return append(data, data[:20]...) })
	files[filepath.Join(filepath.Dir(manifest), "000099.sst")] = files[largest(files, ".sst")]
	files["replicated.db.damaged"] = []byte("original")
	dir := restore(t, files)
	s := openPebble.must(t, dir)
	wantMost(t, s, content, 0)
	ok(t, s.Close())
	if kept, err := os.ReadFile(filepath.Join(dir, "replicated.db.damaged")); string(kept) != "original" {
		t.Errorf("got %q, %v, want the original", kept, err)
	}
}

func FuzzIntactChunks(f *testing.F) {
	f.Add(uint16(40_000), uint(32<<10+4), byte(1)) // the size of the chunk in the second block
	f.Add(uint16(32<<10-10), uint(5), byte(0x80))  // zeros fill the first block
	f.Fuzz(func(t *testing.T, size uint16, at uint, mask byte) {
		var manifest bytes.Buffer
		w := record.NewWriter(&manifest)
		for _, size := range []int{int(size), 10} {
			_, err := w.WriteRecord(bytes.Repeat([]byte{1}, size))
			ok(t, err)
		}
		ok(t, w.Close())

		data := manifest.Bytes()
		at %= uint(len(data))
		if pebblestore.IntactChunks(data) != len(data) || pebblestore.IntactChunks(data[:at]) > int(at) {
			t.Error("got a wrong length for the manifest or its prefix")
		}
		mayBePadding := data[at] == 0 && at%(32<<10) >= 32<<10-6
		if data[at] ^= mask; mask != 0 && !mayBePadding && pebblestore.IntactChunks(data) > int(at) {
			t.Errorf("a change of byte %d was not noticed", at)
		}
	})
}

func TestFailedSalvageLosesNothing(t *testing.T) {
	files, content := stored(t)
	files = changed(files, largest(files, ".log"), threeFaults)
	dir := restore(t, files)

	// Each attempt gets further.
	for n := int64(0); ; n += 1 + n/2 {
		var changes atomic.Int64
		s, err := pebblestore.OpenOn(dir, failingFS(func(path string) bool {
			return strings.Contains(path, ".partial") && changes.Add(1) > n
		}))
		if err == nil {
			defer s.Close()
			wantMost(t, s, content, 80)
			return
		}
		if !strings.Contains(err.Error(), "make room") || strings.Contains(err.Error(), "aside") {
			t.Fatalf("got %v, want only the advice to make room", err)
		}
		if !same(filesOf(t, dir), files) {
			t.Fatal("the files have changed")
		}
	}
}

func TestKilledSalvage(t *testing.T) {
	files, content := stored(t)
	files = changed(files, largest(files, ".log"), threeFaults)
	other := records(5000, 10, 100)
	tests := map[string]entries{
		"during the copy":     union(files, pebbleFiles(t, "replicated.db.partial", other), pebbleFiles(t, "replicated.db.readable", other)),
		"after the copy":      union(files, pebbleFiles(t, "replicated.db.ready", other)),
		"between the renames": union(pebbleFiles(t, "replicated.db.damaged", other), pebbleFiles(t, "replicated.db.ready", content)),
	}
	for name, files := range tests {
		t.Run(name, func(t *testing.T) { wantMost(t, openPebble.must(t, restore(t, files)), content, 80) })
	}
}

// Damage may remove batches from a log, but must not make up any.
func FuzzIntactBatches(f *testing.F) {
	s := openPebble.must(f, f.TempDir())
	for i, size := range []int{10, 40_000, 10, 100} { // the second spans blocks
		ok(f, s.Write(entries{"key": bytes.Repeat([]byte{byte(i)}, size)}))
	}
	ok(f, s.Close())
	log, err := os.ReadFile(filepath.Join(s.String(), "000002.log"))
	ok(f, err)
	written := slices.Collect(pebblestore.IntactBatches(log, 2))
	if len(written) != 4 {
		f.Fatalf("got %d batches, want 4", len(written))
	}

	f.Add(uint(4), []byte{0xff, 0xff})    // a size that lies
	f.Add(uint(32<<10), make([]byte, 19)) // the header of a last chunk
	f.Fuzz(func(t *testing.T, at uint, damage []byte) {
		data := slices.Clone(log)
		copy(data[at%uint(len(data)):], damage)
		for batch := range pebblestore.IntactBatches(data, 2) {
			if !slices.ContainsFunc(written, func(b []byte) bool { return bytes.Equal(b, batch) }) {
				t.Errorf("got the batch %.40x, which was not written", batch)
			}
		}
	})
}
