package testenv

import (
	"testing"
	"time"
)

// Must returns v, and panics if err is not nil. It is for a test's setup, and
// for property tests, whose runner recovers and shrinks the case.
func Must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// UseTempDir makes os.TempDir return an empty directory, on every system, in this process and
// its children. Like [testing.T.Setenv], it cannot be used in a parallel test.
func UseTempDir(t testing.TB) {
	t.Helper()
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	t.Setenv("TMP", dir) // on Windows
}

// Eventually polls done until it returns true, and reports whether that happened
// within limit. It is for tests of other processes, which run in real time.
func Eventually(limit time.Duration, done func() bool) bool {
	deadline := time.Now().Add(limit)
	poll := time.NewTicker(20 * time.Millisecond)
	defer poll.Stop()
	for !done() {
		if time.Now().After(deadline) {
			return false
		}
		<-poll.C
	}
	return true
}

// Await is like [Eventually], but fails the test if the limit passes. The failure
// names what the test waited for.
func Await(t testing.TB, limit time.Duration, what string, done func() bool) {
	t.Helper()
	if !Eventually(limit, done) {
		t.Fatalf("timed out after %v waiting for %s", limit, what)
	}
}
