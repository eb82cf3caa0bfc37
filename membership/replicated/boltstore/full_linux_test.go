package boltstore_test

import (
	"bytes"
	"syscall"
	"testing"

	"github.com/clusterluck/clusterluck/membership/replicated/boltstore"
)

// After a failed commit bbolt walks all pages, including those that the write does not need.
func TestFailedCommitWithABadPage(t *testing.T) {
	data, dir := filled(t, 40), t.TempDir()
	path := place(t, dir, data)
	s, err := boltstore.Open(dir)
	ok(t, err)
	defer s.Close()
	leaf := bytes.Index(data, []byte("value000")) / pageSize
	overwrite(t, path, leaf*pageSize, make([]byte, pageSize)...)

	var limit syscall.Rlimit
	ok(t, syscall.Getrlimit(syscall.RLIMIT_FSIZE, &limit))
	ok(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: uint64(len(data)), Max: limit.Max}))
	err = s.Write(map[string][]byte{"last": make([]byte, len(data))})
	ok(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &limit))
	wantRemedy(t, err, path)
}
