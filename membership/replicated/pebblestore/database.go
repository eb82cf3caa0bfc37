package pebblestore

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	memTableSize = 64 << 20

	// Writes wait while flushes or compactions are this far behind. The limits are checked once in paceBytes.
	maxMemTableBytes = 2 * memTableSize
	maxSublevels     = 12
	paceBytes        = 4 << 20
)

const formatVersion = pebble.FormatTableFormatV6 // part of the stored format

var errDamaged = errors.New("damaged")

func damaged(err error) bool { return errors.Is(err, errDamaged) || pebble.IsCorruptionError(err) }

// errorCRC is the error by which Windows reports a bad sector.
const errorCRC = syscall.Errno(23)

func badSector(err error) bool {
	return errors.Is(err, syscall.EIO) || runtime.GOOS == "windows" && errors.Is(err, errorCRC)
}

// A mode says how a database is opened.
type mode int

const (
	readWrite mode = iota
	readOnly
	salvaging // read-only, and its tables may differ from its manifest
)

// A database is one run of Pebble, from its opening until the first failure of a write to its files.
type database struct {
	pebble   *pebble.DB
	fs       *haltingFS
	mode     mode
	cache    *cache
	unpaced  int    // the bytes written since the last check of the backlog
	stateSum []byte // see stateKey; nil until the first write

	background atomic.Pointer[error] // the last error of a flush or a compaction
	fatal      chan struct{}         // receives a token if Pebble has asked to end the process
}

func openDatabase(files vfs.FS, path string, mode mode) (*database, error) {
	db := &database{fs: newHaltingFS(files), mode: mode, cache: newCache(), fatal: make(chan struct{}, 1)}
	err := db.call(func() (err error) {
		db.pebble, err = pebble.Open(path, db.options())
		return err
	})

	if failure := db.fs.failure(); failure != nil {
		if err == nil {
			_ = db.close() // it returns the same failure
		}
		db.fs.removeOrphans()
		return nil, failure
	}
	if err == nil {
		return db, nil
	}
	if _, system := errors.AsType[*fs.PathError](err); system && !unreadable(err) {
		return nil, err
	}
	return nil, fmt.Errorf("%w%.0w", err, errDamaged) // Pebble does not mark all such errors
}

// options leaves value separation off, because Pebble panics on a damaged file of values, also in a compaction.
func (db *database) options() *pebble.Options {
	o := &pebble.Options{
		FormatMajorVersion:      formatVersion,
		ReadOnly:                db.mode != readWrite,
		DisableConsistencyCheck: db.mode == salvaging,
		FS:                      db.fs,
		CacheSize:               256 << 20, // includes the memtables, and fills on demand
		MemTableSize:            memTableSize,

		// Pebble would wait for a compaction that can never succeed, so awaitBacklog takes the place of these.
		MemTableStopWritesThreshold: math.MaxInt16,
		L0StopWritesThreshold:       math.MaxInt16,

		Logger: logger{db},
		EventListener: &pebble.EventListener{
			BackgroundError: func(err error) { db.background.Store(&err) },
			DataCorruption:  func(pebble.DataCorruptionInfo) {}, // fatal by default; the read also returns an error
		},
	}

	// A lookup in a few large, uncompressed tables takes half as long as with the defaults.
	o.TargetFileSizes[0] = 32 << 20
	o.Levels[0].FilterPolicy = bloom.FilterPolicy(10)
	o.Levels[0].Compression = func() *sstable.CompressionProfile { return sstable.NoCompression }
	return o
}

// call runs f, and returns an error if it panics, or if Pebble stops for good meanwhile.
func (db *database) call(f func() error) error {
	done := make(chan error, 1)
	go func() {
		defer func() {
			if p := recover(); p != nil {
				done <- fmt.Errorf("panic in Pebble: %v", p)
			}
		}()
		done <- f()
	}()

	select {
	case err := <-done:
		return err
	case <-db.fatal:
		return db.fs.failure()
	}
}

// halted reports whether the database has stopped changing its files. It may then lack some that it reads.
func (db *database) halted() bool { return db.mode == readWrite && db.fs.failure() != nil }

// scan is Storage.Scan. After an error it returns the key at which the scan can continue.
func (db *database) scan(from []byte, yield func(key, value []byte) bool) (next []byte, err error) {
	it, err := db.pebble.NewIter(nil)
	if err != nil {
		return from, err
	}
	defer func() { err = it.Close() }() // returns the iterator's error

	var successor []byte
	for valid := it.SeekGE(from); valid; valid = it.Next() {
		value, err := it.ValueAndErr()
		if err != nil || !yield(it.Key(), value) {
			break
		}
		successor = append(append(successor[:0], it.Key()...), 0)
		from = successor
	}
	return from, nil
}

func (db *database) get(key []byte, yield func(value []byte)) (found bool, err error) {
	// The cache also remembers absent keys, by a nil value. cached is the present entry of the key's slot, which may
	// belong to another key. fill gets it too, so that it does not overwrite a write that has changed the slot
	// meanwhile.
	slot, cached := db.cache.lookup(key)
	if cached.holds(key) {
		if cached.value != nil {
			yield(cached.value)
		}
		return cached.value != nil, nil
	}

	value, closer, err := db.pebble.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		db.cache.fill(slot, cached, key, nil)
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer closer.Close() // it has no error after a successful Get

	// The key exists, so an empty value must not be cached as nil.
	if value == nil {
		value = []byte{}
	}
	db.cache.fill(slot, cached, key, value)
	yield(value)
	return true, nil
}

// write commits a batch. Calls must not overlap.
func (db *database) write(batch map[string][]byte) error {
	if err := db.awaitBacklog(); err != nil {
		return err
	}

	// The log gets the checksum of the store's state with each batch, for a salvage to check.
	sum, err := db.stateSumAfter(batch)
	if err != nil {
		return err
	}
	b := db.pebble.NewBatch()
	defer b.Close()
	if err := b.LogData(sum, nil); err != nil {
		return err
	}

	// The deferred operations copy each key without first converting it to a slice.
	for key, value := range batch {
		var op *pebble.DeferredBatchOp
		if value == nil {
			op = b.DeleteDeferred(len(key))
		} else {
			op = b.SetDeferred(len(key), len(value))
			copy(op.Value, value)
		}
		copy(op.Key, key)
		if err := op.Finish(); err != nil {
			return err
		}
	}
	db.unpaced += b.Len() // for awaitBacklog

	// The file system of this package hides its errors from Pebble, so ask it too whether the commit has succeeded.
	if err := errors.Join(b.Commit(pebble.Sync), db.fs.failure()); err != nil {
		return err
	}

	// The cache changes only once the batch is durable.
	for key, value := range batch {
		db.cache.set(key, value)
	}
	db.stateSum = sum
	return nil
}

func (db *database) stateSumAfter(batch map[string][]byte) ([]byte, error) {
	if state, changes := batch[stateKey]; changes {
		return stateSum(state), nil
	}
	if db.stateSum != nil {
		return db.stateSum, nil
	}
	return db.readStateSum()
}

func (db *database) readStateSum() ([]byte, error) {
	sum := stateSum(nil)
	_, err := db.get([]byte(stateKey), func(state []byte) { sum = stateSum(state) })
	return sum, err
}

// awaitBacklog applies backpressure. It returns an error if a flush or a compaction fails meanwhile.
func (db *database) awaitBacklog() error {
	for db.unpaced >= paceBytes {
		m := db.pebble.Metrics()
		if m.MemTable.Size <= maxMemTableBytes && m.Levels[0].Sublevels < maxSublevels {
			db.unpaced = 0
			db.background.Store(nil)
			break
		}

		if err := db.fs.failure(); err != nil {
			return err
		}
		if err := db.background.Load(); err != nil {
			return *err
		}
		time.Sleep(10 * time.Millisecond)
	}
	return nil
}

// close stops Pebble. It returns the failure that has halted the database, if any.
func (db *database) close() error {
	err := db.call(db.pebble.Close)
	if failure := db.fs.failure(); failure != nil {
		db.fs.removeOrphans()
		return failure
	}
	return err
}

// A logger keeps Pebble from printing, and from ending the process.
type logger struct{ db *database }

func (logger) Infof(string, ...any)  {}
func (logger) Errorf(string, ...any) {}

// Fatalf reports a broken invariant of Pebble, which sees no failed writes. It must not return. If it stops a
// call of the storage, the store reports that as hanging.
func (l logger) Fatalf(format string, args ...any) {
	l.db.fs.halt(fmt.Errorf(format, args...))
	select {
	case l.db.fatal <- struct{}{}:
	default:
	}
	select {}
}
