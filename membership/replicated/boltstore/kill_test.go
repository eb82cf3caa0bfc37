package boltstore_test

import (
	"bufio"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"testing"

	"github.com/clusterluck/clusterluck/membership/replicated/boltstore"
)

var kills = flag.Int("kills", 5, "number of kills in TestKill")

// writerDir names the variable that makes the test binary run writeUntilKilled.
const writerDir = "BOLTSTORE_TEST_WRITER"

// writeUntilKilled continues the series of [batchOf], and prints the number of each batch that it has written.
func writeUntilKilled(dir string) error {
	for range 1000 {
		fmt.Println(0) // so that some kills come during Open
		s, err := boltstore.Open(dir)
		if err != nil {
			return err
		}
		s.ShrinkLogs()
		n := 0
		if _, err := s.Get([]byte("serial"), func(value []byte) { n, _ = strconv.Atoi(string(value)) }); err != nil {
			return err
		}

		for range rand.IntN(100) {
			n++
			if err := s.Write(batchOf(n)); err != nil {
				return err
			}
			fmt.Println(n)
		}
		if err := s.Close(); err != nil {
			return err
		}
	}
	return nil
}

// killWriter runs a writer for a random time, and returns the last batch that it has acknowledged, or 0.
func killWriter(t *testing.T, dir string) (acknowledged int) {
	t.Helper()
	child := exec.CommandContext(t.Context(), os.Args[0])
	child.Env, child.Stderr = append(os.Environ(), writerDir+"="+dir), os.Stderr
	out, err := child.StdoutPipe()
	ok(t, err)
	ok(t, child.Start())

	left := rand.IntN(1 << rand.IntN(9))
	for lines := bufio.NewScanner(out); lines.Scan(); left-- {
		n, err := strconv.Atoi(lines.Text())
		ok(t, err)
		acknowledged = max(acknowledged, n)
		if left == 0 {
			ok(t, child.Process.Kill())
		}
	}
	if err := child.Wait(); left >= 0 {
		t.Fatalf("the writer has ended by itself: %v", err)
	}
	return acknowledged
}

// wantAcknowledged checks that a copy of dir has the acknowledged batches, and at most one more. It returns their number.
func wantAcknowledged(t *testing.T, dir string, acknowledged int) int {
	t.Helper()
	s := open(t, copyOf(t, dir)) // the next writer must find the files as they were left
	n := serialOf(t, s)
	if n < acknowledged || n > acknowledged+1 {
		t.Fatalf("got %d batches, and %d were acknowledged", n, acknowledged)
	}
	ok(t, s.Close())
	return n
}

// A kill may come during a write, a fold, Open or Close.
func TestKill(t *testing.T) {
	var dir string
	var written int
	for round := range *kills {
		if round%20 == 0 {
			dir, written = t.TempDir(), 0
		}
		written = wantAcknowledged(t, dir, max(written, killWriter(t, dir)))
	}
}
