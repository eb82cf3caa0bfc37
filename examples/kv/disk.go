package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/gob"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
)

// The files of a disk.
const (
	keysDir      = "keys"          // a file for each key
	progressFile = "progress.json" // a backup must omit it
	tempFile     = "new.kv"
)

// A record is the state of one key, on disk and in an export.
type record struct {
	Key   string
	State versions
}

// A disk is the directory of a store. It is not safe for concurrent use.
type disk struct {
	dir  string
	sync func(*os.File) error // (*os.File).Sync, except in tests
}

// load returns the contents of the directory, which it creates if necessary.
func (d disk) load() (keys map[string]versions, p progress, err error) {
	dir := filepath.Join(d.dir, keysDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, p, err
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, p, err
	}

	keys = make(map[string]versions)
	for _, f := range files {
		var r record
		data, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if err == nil {
			err = gob.NewDecoder(bytes.NewReader(data)).Decode(&r)
		}
		if err != nil {
			return nil, p, fmt.Errorf("load %s: %w", filepath.Join(dir, f.Name()), err)
		}
		keys[r.Key] = r.State
	}

	data, err := os.ReadFile(filepath.Join(d.dir, progressFile))
	if err == nil {
		err = json.Unmarshal(data, &p)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, p, fmt.Errorf("load %s: %w", filepath.Join(d.dir, progressFile), err)
	}
	return keys, p, nil
}

func (d disk) writeKey(r record) error {
	var data bytes.Buffer
	if err := gob.NewEncoder(&data).Encode(r); err != nil {
		return err
	}
	return d.replace(d.pathOf(r.Key), data.Bytes())
}

// removeKey deletes a key's file. It need not sync, because a key that returns after a crash is dropped again.
func (d disk) removeKey(key string) error { return os.Remove(d.pathOf(key)) }

func (d disk) writeProgress(p progress) error {
	data, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return d.replace(filepath.Join(d.dir, progressFile), data)
}

func (d disk) pathOf(key string) string {
	return filepath.Join(d.dir, keysDir, fmt.Sprintf("%x", sha256.Sum256([]byte(key))))
}

// replace writes a file atomically: a crash leaves either the old contents or the new ones. The new
// ones are durable once replace returns nil.
func (d disk) replace(path string, data []byte) error {
	file, err := os.Create(filepath.Join(d.dir, tempFile))
	if err != nil {
		return err
	}
	_, err = file.Write(data)
	if err = errors.Join(err, d.sync(file), file.Close()); err != nil {
		return err
	}
	if err := os.Rename(file.Name(), path); err != nil {
		return err
	}

	if runtime.GOOS == "windows" {
		return nil // it cannot sync a directory, so a power failure can undo the rename
	}
	dir, err := os.Open(filepath.Dir(path)) // syncing the directory makes the rename durable
	if err != nil {
		return err
	}
	return errors.Join(d.sync(dir), dir.Close())
}
