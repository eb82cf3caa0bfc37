package boltstore_test

// This file tests the file's record of its logs.

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/clusterluck/clusterluck/membership/replicated/boltstore"
)

// lossOf returns the reason for which a storage reports lost writes, if it does.
func lossOf(t *testing.T, s *boltstore.Storage) (reason string) {
	t.Helper()
	_, err := s.Get([]byte("lost"), func(value []byte) { reason = string(value) })
	ok(t, err)
	return reason
}

func TestLostLogIsReported(t *testing.T) {
	source := killed(t, 5)
	for name, lose := range map[string]func(path string) error{
		"removed": os.Remove,
		"emptied": func(path string) error { return os.Truncate(path, 0) },
		"zeroed":  func(path string) error { return os.WriteFile(path, make([]byte, 8192), 0o600) },
	} {
		for _, logs := range [][]string{{".log0"}, {".log1"}, {".log0", ".log1"}} {
			dir := copyOf(t, source)
			for _, log := range logs {
				ok(t, lose(filepath.Join(dir, "replicated.db"+log)))
			}

			// The report must outlast a stop, until the store has deleted it.
			ok(t, open(t, dir).Close())
			s := open(t, dir)
			if reason := lossOf(t, s); !strings.Contains(reason, "replicated.db.log0") {
				t.Errorf("%v %s: got the reason %q, want one that names the logs", logs, name, reason)
			}
			ok(t, s.Write(entries{"lost": nil}))
			ok(t, s.Close())
			if reason := lossOf(t, open(t, dir)); reason != "" {
				t.Errorf("%v %s: the loss is reported again: %s", logs, name, reason)
			}
		}
	}
}

// A false report would make a good node erase itself. The kills come before and after each commit of the file, which
// covers both sides of the creation of the logs and of their removal.
func TestKillAtEachStepLosesNoLog(t *testing.T) {
	type kill struct {
		dir          string
		acknowledged int
	}
	var kills []kill
	dir, written := t.TempDir(), 0
	s := open(t, dir)
	s.AroundCommits(func() { kills = append(kills, kill{copyOf(t, dir), written}) })
	for n := 1; n <= 5; n++ {
		if n == 3 && s.Write(entries{"": {1}}) == nil { // a failure ends the logs, and a later write begins new ones
			t.Fatal("the empty key was accepted")
		}
		ok(t, s.Write(batchOf(n)))
		written = n
	}
	ok(t, s.Close())

	if len(kills) < 16 {
		t.Fatalf("got %d kills, want at least 16", len(kills))
	}
	for _, k := range kills {
		wantAcknowledged(t, k.dir, k.acknowledged)
		for _, meta := range []int{0, pageSize} {
			damaged := copyOf(t, k.dir)
			overwrite(t, filepath.Join(damaged, "replicated.db"), meta+16, 0)
			if reason := lossOf(t, open(t, damaged)); reason != "" {
				t.Errorf("after batch %d, with a damaged meta page: %s", k.acknowledged, reason)
			}
		}
	}
}

// A version without the record folds the logs, commits a number of its own, and removes them.
func TestRollbackVoidsTheRecord(t *testing.T) {
	dir := killed(t, 5)
	db := openBolt(t, filepath.Join(dir, "replicated.db"))
	ok(t, db.Update(func(tx *bolt.Tx) error { return tx.Bucket([]byte("replicated")).SetSequence(1<<63 - 1) }))
	ok(t, db.Close())
	for _, log := range []string{".log0", ".log1"} {
		ok(t, os.Remove(filepath.Join(dir, "replicated.db"+log)))
	}
	wantSerial(t, open(t, dir), 1)
}
