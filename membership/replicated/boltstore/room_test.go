package boltstore_test

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/clusterluck/clusterluck/membership/replicated/boltstore"
)

// Each small entry shares its leaf with large values, which its commit copies.
func TestFoldLimitsThePagesOfACommit(t *testing.T) {
	const keys, valueSize = 200, 10_000
	for name, value := range map[string][]byte{"tombstones": {1}, "deletions": nil} {
		dir := t.TempDir()
		s := open(t, dir)
		large, small := make(entries), make(entries)
		for i := range keys {
			large[fmt.Sprint("key", i)] = make([]byte, valueSize)
			if i%3 == 0 {
				small[fmt.Sprint("key", i)] = value
			}
		}
		ok(t, s.Write(large))
		s.ShrinkLogs()
		s.UseLargeParts()

		before := s.UsedBytes()
		ok(t, s.Write(small))
		ok(t, s.Close())
		if growth := open(t, dir).UsedBytes() - before; growth > keys*valueSize/5 {
			t.Errorf("%s have enlarged a file of %d bytes by %d", name, before, growth)
		}
	}
}

// Each fold rewrites the large neighbors of its entries, so early folds would write them many times.
func TestLargeNeighborsDoNotFillALog(t *testing.T) {
	const keys, valueSize = 100, 10_000
	s := open(t, t.TempDir())
	large := make(entries)
	for i := range keys {
		large[fmt.Sprint("key", i)] = make([]byte, valueSize)
	}
	ok(t, s.Write(large))
	s.ShrinkLogs()
	ok(t, s.Write(entries{"first": {1}})) // creates the logs

	var commits atomic.Int32
	s.AroundCommits(func() { commits.Add(1) })
	for i := range keys {
		ok(t, s.Write(entries{fmt.Sprint("key", i, "small"): {1}}))
	}
	if commits.Load() > 0 {
		t.Error("a fold has begun, although the frames fill only a part of the log, and the volume has room")
	}
}

// An operator who is told only of a full volume would not look for the failing device.
func TestFullVolumeDoesNotHideAnotherFailure(t *testing.T) {
	err := open(t, t.TempDir()).CommitOnBrokenFile()
	if _, ofSystem := errors.AsType[syscall.Errno](err); !ofSystem && !errors.Is(err, os.ErrClosed) {
		t.Errorf("got %v, want the commit's own error", err)
	}
}

func TestBadSector(t *testing.T) {
	const errorCRC = syscall.Errno(23) // elsewhere it means that too many files are open
	err := &os.PathError{Op: "read", Err: errorCRC}
	if !boltstore.BadSector(err, "windows") || boltstore.BadSector(err, "linux") || !boltstore.BadSector(syscall.EIO, "linux") {
		t.Error("want ERROR_CRC to be a bad sector only on Windows, and EIO everywhere")
	}
}
