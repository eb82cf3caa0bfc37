package boltstore_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/clusterluck/clusterluck/membership/replicated/boltstore"
)

// zeroLeaf zeroes the page that has a value of [filled], and returns the number of its entries.
func zeroLeaf(data []byte, value string) int {
	leaf := data[bytes.Index(data, []byte(value))/pageSize*pageSize:][:pageSize]
	defer clear(leaf)
	return bytes.Count(leaf, []byte("value"))
}

func wantEntries(t *testing.T, s *boltstore.Storage, want int) {
	t.Helper()
	if got, err := deletions(s); err != nil || len(got) != want {
		t.Errorf("got %d entries, %v, want %d", len(got), err, want)
	}
}

func wantFile(t *testing.T, path string, want []byte) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%s has changed: %v", path, err)
	}
}

func wantOnlyFile(t *testing.T, path string, want []byte) {
	t.Helper()
	wantFile(t, path, want)
	if files, _ := filepath.Glob(path + "*"); len(files) != 1 {
		t.Errorf("got the files %q, want one", files)
	}
}

func TestBadPageLosesOnlyItsEntries(t *testing.T) {
	data := filled(t, 40)
	lost := zeroLeaf(data, "value019") + zeroLeaf(data, "value000")
	leftovers := map[string]func(path string){
		"first attempt":          func(string) {},
		"killed during the copy": func(path string) { ok(t, os.WriteFile(path+".sorted", data[:3*pageSize], 0o600)) },
		"killed before the rename": func(path string) {
			ok(t, os.WriteFile(path+".sorted", filled(t, 1), 0o600))
			ok(t, os.Link(path, path+".damaged"))
		},
	}
	for name, leave := range leftovers {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			path := place(t, dir, data)
			leave(path)

			var log strings.Builder
			s, err := boltstore.OpenContext(t.Context(), dir, slog.New(slog.NewTextHandler(&log, nil)))
			ok(t, err)
			defer s.Close()
			wantEntries(t, s, 40-lost)
			wantFile(t, path+".damaged", data)
			if !strings.Contains(log.String(), "is damaged") {
				t.Errorf("got the log %q, want a warning", &log)
			}
		})
	}
}

// A running store has its state in memory, so even the last page may be lost.
func TestScanRepairsABadPage(t *testing.T) {
	for _, value := range []string{"value019", "value039"} {
		data, dir := filled(t, 40), t.TempDir()
		path := place(t, dir, data)
		s := open(t, dir)
		leaf := bytes.Index(data, []byte(value)) / pageSize
		overwrite(t, path, leaf*pageSize, make([]byte, pageSize)...)

		_, err := deletions(s)
		wantRemedy(t, err, path)
		wantEntries(t, s, 40-zeroLeaf(data, value))
	}
}

func TestOpenLeavesAFileWithoutItsStateAlone(t *testing.T) {
	data, dir := filled(t, 40), t.TempDir()
	zeroLeaf(data, "value039")
	path := place(t, dir, data)
	_, err := boltstore.Open(dir)
	wantRemedy(t, err, path)
	wantOnlyFile(t, path, data)
}

func TestOpenEndsWithItsContext(t *testing.T) {
	data, dir := filled(t, 40), t.TempDir()
	path := place(t, dir, data)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := boltstore.OpenContext(ctx, dir, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the context's error", err)
	}
	wantOnlyFile(t, path, data)
}

// Each Open gives bbolt its list of free pages. A wrong list would leak pages, or overwrite some that are in use.
func TestReopenedFileStaysConsistent(t *testing.T) {
	dir, model := t.TempDir(), make(map[string][]byte)
	random := rand.New(rand.NewPCG(1, 3))
	for round := range 8 {
		batch := make(map[string][]byte)
		for range 300 {
			key := fmt.Sprint(random.IntN(300))
			batch[key] = nil
			if round%4 != 3 {
				batch[key] = bytes.Repeat([]byte{byte(round)}, random.IntN(1<<random.IntN(19)))
			}
		}
		maps.Copy(model, batch)
		maps.DeleteFunc(model, func(_ string, value []byte) bool { return value == nil })

		s := open(t, dir)
		ok(t, s.Write(batch))
		got := make(map[string][]byte)
		ok(t, s.ScanUnordered(func(key, value []byte) bool {
			got[string(key)] = slices.Concat(got[string(key)], value) // a repeated key gets a wrong value
			return true
		}))
		if !maps.EqualFunc(got, model, bytes.Equal) {
			t.Fatalf("round %d: got %d entries, want %d, or they differ", round, len(got), len(model))
		}
		ok(t, s.Close())
	}

	db := openBolt(t, filepath.Join(dir, "replicated.db"))
	defer db.Close()
	ok(t, db.View(func(tx *bolt.Tx) error { return <-tx.Check() }))
}
