package main

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

// A record is the stored state of one key. The record with the empty key holds the
// store's own metadata; see store.self.
type record struct {
	Key   string
	State []byte `json:",omitempty"` // the encoded siblings
	Name  string `json:",omitempty"` // metadata: the actor name in vector clocks
	Ring  string `json:",omitempty"` // metadata: the fingerprint of the synced ring
}

// A disk is a directory with a file for each record.
type disk struct {
	dir  string
	sync func(*os.File) error // (*os.File).Sync, except in tests
}

// write atomically replaces the record of a key: a crash leaves either the old record
// or the new one. The new one is durable once write returns nil. It is not safe for
// concurrent use.
func (d disk) write(r record) error {
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	file, err := os.Create(filepath.Join(d.dir, "new.kv"))
	if err != nil {
		return err
	}
	_, err = file.Write(data)
	if err = errors.Join(err, d.sync(file), file.Close()); err != nil {
		return err
	}
	name := fmt.Sprintf("kv-%x", sha256.Sum256([]byte(r.Key)))
	if err := os.Rename(file.Name(), filepath.Join(d.dir, name)); err != nil {
		return err
	}
	if runtime.GOOS == "windows" {
		return nil // it cannot sync a directory, so a power failure can undo the rename
	}
	dir, err := os.Open(d.dir) // syncing the directory makes the rename durable
	if err != nil {
		return err
	}
	return errors.Join(d.sync(dir), dir.Close())
}

// read returns all records.
func (d disk) read() (all []record, err error) {
	files, err := os.ReadDir(d.dir)
	for _, f := range files {
		if !strings.HasPrefix(f.Name(), "kv-") {
			continue
		}
		data, err := os.ReadFile(filepath.Join(d.dir, f.Name()))
		var r record
		if err == nil {
			err = json.Unmarshal(data, &r)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name(), err)
		}
		all = append(all, r)
	}
	return all, err
}
