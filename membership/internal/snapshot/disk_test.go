package snapshot_test

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/clusterluck/clusterluck/membership/internal/snapshot"
)

// errDead is returned by every disk operation after the simulated crash.
var errDead = errors.New("the process is dead")

// A disk is a simulated file system that makes writes durable only when they are synced.
// After a power loss, each directory entry and each file block independently holds some
// value that it has had since its last sync.
type disk struct {
	rng    *rand.Rand
	root   *node
	steps  int     // operations left before the crash; negative means no crash
	faulty float64 // the probability that an operation fails
	locked bool
}

func newDisk(seed uint64) *disk {
	return &disk{rng: rand.New(rand.NewPCG(seed, 0)), root: folder(), steps: -1}
}

// A node is a directory or a file.
type node struct {
	names map[string]*entry // of a directory

	memory, platter []byte // of a file
	lost            bool   // a sync failed, so the cached data never becomes durable
}

// An entry is a directory entry.
type entry struct {
	now  *node   // nil if the name does not exist
	past []*node // its earlier targets since the last sync
}

func folder() *node { return &node{names: map[string]*entry{}} }

// step counts one disk operation, and returns its injected error, if any.
func (d *disk) step() error {
	if d.steps == 0 {
		return errDead
	}
	d.steps--
	if d.rng.Float64() < d.faulty {
		return []error{syscall.EIO, syscall.ENOSPC}[d.rng.IntN(2)]
	}
	return nil
}

// restart ends the process, which releases its lock. If power is set, unsynced data may
// also be lost.
func (d *disk) restart(power bool) {
	d.locked = false
	if power {
		d.lose(d.root)
	}
}

func (d *disk) lose(n *node) {
	for _, name := range slices.Sorted(maps.Keys(n.names)) {
		e := n.names[name]
		left := append(e.past, e.now)[d.rng.IntN(len(e.past)+1)]
		delete(n.names, name)
		if left != nil {
			n.names[name] = &entry{now: left}
			d.lose(left)
		}
	}
	const block = 8
	size := []int{len(n.memory), len(n.platter)}[d.rng.IntN(2)]
	left := make([]byte, size)
	for at := 0; at < size; at += block {
		from := [][]byte{n.memory, n.platter}[d.rng.IntN(2)]
		copy(left[at:min(at+block, size)], from[min(at, len(from)):])
	}
	n.memory, n.platter, n.lost = left, left, false
}

// at returns the parent directory of a path, and the path's last element.
func (d *disk) at(name string) (*node, string, error) {
	dir, base := path.Split(filepath.ToSlash(name))
	n := d.root
	for part := range strings.SplitSeq(strings.Trim(dir, "/"), "/") {
		if part == "" {
			continue
		}
		e := n.names[part]
		if e == nil || e.now == nil {
			return nil, "", fs.ErrNotExist
		}
		n = e.now
	}
	return n, base, nil
}

// get returns the file or directory at a path.
func (d *disk) get(name string) (*node, error) {
	dir, base, err := d.at(name)
	if err != nil {
		return nil, err
	}
	if base == "" {
		return dir, nil
	}
	if e := dir.names[base]; e != nil && e.now != nil {
		return e.now, nil
	}
	return nil, fs.ErrNotExist
}

// set points a path to a node, or removes the path if the node is nil.
func (d *disk) set(name string, to *node) error {
	dir, base, err := d.at(name)
	if err != nil {
		return err
	}
	e := dir.names[base]
	if e == nil {
		e = &entry{}
		dir.names[base] = e
	}
	e.now, e.past = to, append(e.past, e.now)
	return nil
}

func (d *disk) Mkdir(dir string) error {
	if err := d.step(); err != nil {
		return err
	}
	if _, err := d.get(dir); err == nil {
		return fs.ErrExist
	}
	return d.set(dir, folder())
}

func (d *disk) ReadFile(name string) ([]byte, error) {
	n, err := d.get(name)
	if err != nil {
		return nil, err
	}
	return bytes.Clone(n.memory), nil
}

func (d *disk) Create(name string) (snapshot.File, error) {
	if err := d.step(); err != nil {
		return nil, err
	}
	n, err := d.get(name)
	if err != nil {
		n = &node{}
		err = d.set(name, n)
	}
	n.memory, n.lost = nil, false
	return &file{d, n}, err
}

func (d *disk) Rename(from, to string) error {
	if err := d.step(); err != nil {
		return err
	}
	n, err := d.get(from)
	if err != nil {
		return err
	}
	return errors.Join(d.set(to, n), d.set(from, nil))
}

func (d *disk) Remove(name string) error {
	if err := d.step(); err != nil {
		return err
	}
	if _, err := d.get(name); err != nil {
		return err
	}
	return d.set(name, nil)
}

func (d *disk) SyncDir(dir string) error {
	if err := d.step(); err != nil {
		return err
	}
	n, err := d.get(dir)
	if err != nil {
		return err
	}
	for _, e := range n.names {
		e.past = nil
	}
	return nil
}

func (d *disk) Lock(name string) (io.Closer, error) {
	if err := d.step(); err != nil {
		return nil, err
	}
	if d.locked {
		return nil, snapshot.ErrHeld
	}
	d.locked = true
	return unlock{d}, d.set(name, &node{})
}

type unlock struct{ d *disk }

func (u unlock) Close() error {
	u.d.locked = false
	return nil
}

// A file is an open file of a disk.
type file struct {
	d *disk
	n *node
}

func (f *file) Write(b []byte) (int, error) {
	err := f.d.step()
	if err != nil {
		b = b[:f.d.rng.IntN(len(b)+1)]
	}
	f.n.memory = append(f.n.memory, b...)
	return len(b), err
}

func (f *file) Sync() error {
	if err := f.d.step(); err != nil {
		f.n.lost = true // as on Linux, the next sync reports success
		return err
	}
	if !f.n.lost {
		f.n.platter = bytes.Clone(f.n.memory)
	}
	return nil
}

func (f *file) Close() error { return nil }
