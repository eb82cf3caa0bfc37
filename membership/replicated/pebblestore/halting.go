package pebblestore

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// errWrite marks the failure that has halted a file system.
var errWrite = errors.New("write failed")

// A haltingFS turns a failed write into a crash that Pebble does not notice. Pebble ends the process if a write
// to its log or its manifest fails, and repeats a failed flush without end. So from the first failure on, a
// haltingFS discards every change and reports success. The files then stay as a kill would have left them, and
// Pebble can be closed and opened again.
type haltingFS struct {
	vfs.FS
	err atomic.Pointer[error]

	mu      sync.Mutex
	orphans map[string]bool // the tables that the manifest cannot name yet, and whether each is closed
}

func newHaltingFS(files vfs.FS) *haltingFS {
	return &haltingFS{FS: files, orphans: make(map[string]bool)}
}

// failure returns the error that has halted the file system, or nil.
func (h *haltingFS) failure() error {
	if err := h.err.Load(); err != nil {
		return *err
	}
	return nil
}

func (h *haltingFS) halt(err error) {
	h.err.CompareAndSwap(nil, new(fmt.Errorf("%w%.0w", err, errWrite)))
}

// change runs f unless the file system has halted, and halts it if f fails. It always returns nil.
func (h *haltingFS) change(f func() error) error {
	if h.failure() != nil {
		return nil
	}
	if err := f(); err != nil {
		h.halt(err)
	}
	return nil
}

// removeOrphans frees the space of the flushes and compactions that the failure has interrupted. Pebble would do
// that only after a flush, for which it needs that space. It must have been closed.
func (h *haltingFS) removeOrphans() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for name := range h.orphans {
		_ = h.FS.Remove(name) // otherwise Pebble does, later
	}
	clear(h.orphans)
}

func (h *haltingFS) trackOrphans(update func(orphans map[string]bool)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	update(h.orphans)
}

func isTable(name string) bool { return strings.HasSuffix(name, ".sst") }

func isManifest(base string) bool { return strings.HasPrefix(base, "MANIFEST-") }

func (h *haltingFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return h.open(name, func() (vfs.File, error) {
		if isTable(name) {
			h.trackOrphans(func(orphans map[string]bool) { orphans[name] = false })
		}
		return h.FS.Create(name, c)
	})
}

func (h *haltingFS) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return h.open(to, func() (vfs.File, error) { return h.FS.ReuseForWrite(from, to, c) })
}

func (h *haltingFS) OpenDir(name string) (vfs.File, error) {
	dir, err := h.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return &haltingFile{File: dir, fs: h}, nil
}

// open returns the file that create makes, or after a failure a stand-in.
func (h *haltingFS) open(name string, create func() (vfs.File, error)) (vfs.File, error) {
	f := &haltingFile{fs: h, name: name, manifest: isManifest(h.PathBase(name))}
	err := h.change(func() error {
		file, err := create()
		if err == nil {
			f.File = file
		}
		return err
	})
	if f.File == nil {
		f.File, err = vfs.NewMem().Create("discarded", vfs.WriteCategoryUnspecified)
	}
	return f, err
}

func (h *haltingFS) Rename(from, to string) error {
	return h.change(func() error { return h.FS.Rename(from, to) })
}

// Remove passes its errors on, because Pebble tolerates them.
func (h *haltingFS) Remove(name string) error {
	if h.failure() != nil {
		return nil
	}
	return h.FS.Remove(name)
}

// Lock does nothing. The storage holds its own lock, and reads from one database while it opens the next.
func (h *haltingFS) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

// A haltingFile is a file or a directory that a haltingFS has opened for changes.
type haltingFile struct {
	vfs.File
	fs       *haltingFS
	name     string
	manifest bool
}

func (f *haltingFile) Write(p []byte) (int, error) {
	return len(p), f.fs.change(func() error {
		if f.manifest {
			// This record may name any table that is complete.
			f.fs.trackOrphans(func(orphans map[string]bool) {
				maps.DeleteFunc(orphans, func(_ string, closed bool) bool { return closed })
			})
		}
		_, err := f.File.Write(p)
		return err
	})
}

func (f *haltingFile) Sync() error     { return f.fs.change(f.File.Sync) }
func (f *haltingFile) SyncData() error { return f.fs.change(f.File.SyncData) }

func (f *haltingFile) SyncTo(length int64) (fullSync bool, err error) {
	err = f.fs.change(func() (err error) {
		fullSync, err = f.File.SyncTo(length)
		return err
	})
	return fullSync, err
}

// Preallocate reserves nothing. Otherwise each log would take 70 MB, even in an empty store.
func (f *haltingFile) Preallocate(_, _ int64) error { return nil }

func (f *haltingFile) Close() error {
	if err := f.File.Close(); err != nil {
		f.fs.halt(err)
	}
	if isTable(f.name) {
		f.fs.trackOrphans(func(orphans map[string]bool) { orphans[f.name] = true })
	}
	return nil
}
