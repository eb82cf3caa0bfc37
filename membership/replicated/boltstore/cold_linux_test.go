package boltstore_test

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
)

// Neither Open nor ScanUnordered may touch the leaves in the mapped file, where each would be a read of its own.
func TestColdStartReadsInPieces(t *testing.T) {
	const leaves = 1000
	dir := t.TempDir()
	s := open(t, dir)
	batch := make(map[string][]byte)
	for i := range 2 * leaves {
		batch[fmt.Sprint(i)] = make([]byte, pageSize/3)
	}
	ok(t, s.Write(batch))
	ok(t, s.Close())
	if out, err := exec.Command("dd", "if="+s.String(), "iflag=nocache", "count=0").CombinedOutput(); err != nil {
		t.Fatalf("cannot drop the file from the page cache: %v: %s", err, out)
	}

	before := majorFaults(t)
	ok(t, open(t, dir).ScanUnordered(func(_, _ []byte) bool { return true }))
	if got := majorFaults(t) - before; got > leaves/10 {
		t.Errorf("waited for %d single pages, in a file of %d leaves", got, leaves)
	}
}

func majorFaults(t *testing.T) int {
	var usage syscall.Rusage
	ok(t, os.NewSyscallError("getrusage", syscall.Getrusage(syscall.RUSAGE_SELF, &usage)))
	return int(usage.Majflt)
}
