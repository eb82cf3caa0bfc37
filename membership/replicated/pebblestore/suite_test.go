package pebblestore_test

// This file holds the tests that both storages must pass. They are here because this module requires boltstore.

import (
	"bytes"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/clusterluck/clusterluck/membership/replicated/boltstore"
	"github.com/clusterluck/clusterluck/membership/replicated/pebblestore"
)

type storage interface {
	Scan(from []byte, yield func(key, value []byte) bool) error
	Write(batch map[string][]byte) error
	Get(key []byte, yield func(value []byte)) (found bool, err error)
	String() string
	Close() error
}

type opener func(dir string) (storage, error)

var openers = map[string]opener{
	"boltstore":   func(dir string) (storage, error) { return boltstore.Open(dir) },
	"pebblestore": func(dir string) (storage, error) { return pebblestore.Open(dir) },
}

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.DiscardHandler))
	m.Run()
}

func forBoth(t *testing.T, test func(t *testing.T, open opener)) {
	for name, open := range openers {
		t.Run(name, func(t *testing.T) { test(t, open) })
	}
}

// must opens a storage that is closed when the test ends.
func (open opener) must(t testing.TB, dir string) storage {
	t.Helper()
	s, err := open(dir)
	ok(t, err)
	t.Cleanup(func() { s.Close() })
	return s
}

func ok(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type entries = map[string][]byte

// records returns n entries with values of up to twice size bytes, which are the same in each call.
func records(first, n, size int) entries {
	batch := make(entries)
	for i := first; i < first+n; i++ {
		random := rand.NewPCG(uint64(i), 1)
		key := fmt.Sprintf("r%016x", random.Uint64())
		batch[key] = bytes.Repeat([]byte(key), 1+int(random.Uint64()%uint64(2*size))/len(key))
	}
	return batch
}

func contentOf(s storage) (entries, error) {
	all := make(entries)
	return all, s.Scan(nil, func(key, value []byte) bool {
		all[string(key)] = bytes.Clone(value)
		return true
	})
}

func same(a, b entries) bool { return maps.EqualFunc(a, b, bytes.Equal) }

func union(all ...entries) entries {
	result := make(entries)
	for _, e := range all {
		maps.Copy(result, e)
	}
	maps.DeleteFunc(result, func(_ string, value []byte) bool { return value == nil })
	return result
}

// wantContent checks that the storage holds one of the alternatives, and returns that.
func wantContent(t *testing.T, s storage, alternatives ...entries) entries {
	t.Helper()
	got, err := contentOf(s)
	ok(t, err)
	if !slices.ContainsFunc(alternatives, func(want entries) bool { return same(got, want) }) {
		t.Fatalf("got %d entries, want %d, or they differ", len(got), len(alternatives[0]))
	}
	return got
}

// lookup returns the value of a key as the store finds it, or nil.
func lookup(s storage, key string) (value []byte, err error) {
	_, err = s.Get([]byte(key), func(v []byte) { value = append([]byte{}, v...) })
	return value, err
}

func TestStorageIsADurableOrderedMap(t *testing.T) {
	forBoth(t, func(t *testing.T, open opener) {
		dir := filepath.Join(t.TempDir(), "new", "node")
		s, model := open.must(t, dir), entries{}
		random := rand.New(rand.NewPCG(1, 1))
		anyKey := func() string { return string([]byte{byte(random.IntN(256))}) }
		for round := range 30 {
			batch := make(entries)
			for range random.IntN(100) {
				batch[anyKey()] = [][]byte{nil, {}, {byte(round)}, bytes.Repeat([]byte{byte(round)}, 5000)}[random.IntN(4)]
			}
			ok(t, s.Write(batch))
			for key, value := range batch {
				model[key] = bytes.Clone(value)
				clear(value) // the storage must not keep it
			}
			model = union(model)
			if round%10 == 9 {
				ok(t, s.Close())
				s = open.must(t, dir)
			}

			wantContent(t, s, model)
			for range 100 {
				key := anyKey()
				got, err := lookup(s, key)
				if want, found := model[key]; err != nil || !bytes.Equal(got, want) || found != (got != nil) {
					t.Fatalf("key %q: got %.9q, %v, want %.9q", key, got, err, want)
				}
			}

			from, sorted := anyKey(), slices.Sorted(maps.Keys(model))
			first, _ := slices.BinarySearch(sorted, from)
			var got []string
			ok(t, s.Scan([]byte(from), func(key, _ []byte) bool {
				got = append(got, string(key))
				return len(got) < 20
			}))
			if want := sorted[first:min(first+20, len(sorted))]; !slices.Equal(got, want) {
				t.Fatalf("from %q: got %q, want %q", from, got, want)
			}
		}
	})
}

// Lookups of other keys evict a key from pebblestore's cache, while its own race with its writes to fill it.
func TestLookupsSeeFinishedWrites(t *testing.T) {
	forBoth(t, func(t *testing.T, open opener) {
		s := open.must(t, t.TempDir())
		const keys, writes = 5000, 10
		var written atomic.Int64
		var readers sync.WaitGroup
		defer readers.Wait()
		for range 2 {
			readers.Go(func() {
				for i := 0; written.Load() < writes && !t.Failed(); i++ {
					least := written.Load()
					if got, err := lookup(s, fmt.Sprint(i%keys)); err != nil || int64(len(got)) < least {
						t.Errorf("got write %d, %v, want at least %d", len(got), err, least)
					}
				}
			})
		}

		for size := 1; size <= writes; size++ {
			batch := make(entries)
			for i := range keys {
				batch[fmt.Sprint(i)] = make([]byte, size)
			}
			ok(t, s.Write(batch))
			written.Store(int64(size))
		}
	})
}

func TestOneUserAtATime(t *testing.T) {
	forBoth(t, func(t *testing.T, open opener) {
		dir := t.TempDir()
		s := open.must(t, dir)
		if want := filepath.Join(dir, "replicated.db"); s.String() != want {
			t.Errorf("got the name %s, want %s", s, want)
		}
		if _, err := open(dir); err == nil || !strings.Contains(err.Error(), "is in use") {
			t.Errorf("a second Open: got %v, want an error", err)
		}

		ok(t, s.Close())
		if _, err := contentOf(s); err == nil || s.Write(entries{"key": {1}}) == nil {
			t.Error("a closed storage accepts calls")
		}
		wantContent(t, open.must(t, dir), entries{})
	})
}

// filesOf returns the content of the files below dir.
func filesOf(t *testing.T, dir string) entries {
	t.Helper()
	files := make(entries)
	ok(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			files[name], err = os.ReadFile(filepath.Join(dir, name))
		}
		return err
	}))
	return files
}

func restore(t *testing.T, files entries) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for name, data := range files {
		path := filepath.Join(dir, name)
		ok(t, os.MkdirAll(filepath.Dir(path), 0o700))
		ok(t, os.WriteFile(path, data, 0o600))
	}
	return dir
}

// Damage gives an error with the remedy, or else the store can delete all that it sees. Only boltstore may show
// changed entries, which the store's checksums detect.
func TestDamagedFiles(t *testing.T) {
	damages := map[string]func(data []byte, at int) []byte{
		"truncated": func(data []byte, at int) []byte { return data[:at] },
		"changed": func(data []byte, at int) []byte {
			data[at] ^= 0x10
			return data
		},
		"zeroed": func(data []byte, at int) []byte {
			clear(data[at&^4095 : min(at&^4095+4096, len(data))])
			return data
		},
	}
	forBoth(t, func(t *testing.T, open opener) {
		// Each Open moves Pebble's log into tables, so the data ends up in both.
		dir := t.TempDir()
		for i := range 3 {
			s := open.must(t, dir)
			ok(t, s.Write(records(30*i, 30, 1000)))
			ok(t, s.Close())
		}

		files := filesOf(t, dir)
		for name, data := range files {
			for kind, damage := range damages {
				for at := len(data) / 7; at < len(data); at += len(data)/4 + 1 {
					t.Run(fmt.Sprintf("%s %s at %d", filepath.Base(name), kind, at), func(t *testing.T) {
						damaged := maps.Clone(files)
						damaged[name] = damage(slices.Clone(data), at)
						checkDamaged(t, open, damaged, name, records(0, 90, 1000))
					})
				}
			}
		}
	})
}

func checkDamaged(t *testing.T, open opener, files entries, damaged string, written entries) {
	dir := restore(t, files)
	s, err := open(dir)
	var got entries
	if err == nil {
		defer s.Close()
		got, err = contentOf(s)
	}
	if err != nil {
		if text := err.Error(); !strings.Contains(text, filepath.Join(dir, "replicated.db")) || !strings.Contains(text, "aside") {
			t.Errorf("got %v, want an error with the storage's name and the remedy", err)
		}
		if after, _ := os.ReadFile(filepath.Join(dir, damaged)); !bytes.Equal(after, files[damaged]) {
			t.Errorf("the damaged file has not stayed, after the error %v", err)
		}
		return
	}

	if _, checks := s.(*pebblestore.Storage); checks && !same(got, written) {
		if !same(union(written, got), written) {
			t.Errorf("got entries that were not written, and no error")
		}
		kept := strings.Replace(damaged, "replicated.db", "replicated.db.damaged", 1)
		if after, err := os.ReadFile(filepath.Join(dir, kept)); err != nil || !bytes.Equal(after, files[damaged]) {
			t.Errorf("entries are missing, and the damaged file has not stayed: %v", err)
		}
	}
	for key := range got {
		got[key] = nil
	}
	ok(t, s.Write(got))
	wantContent(t, s, entries{})
}
