package testenv

import (
	"io/fs"
	"runtime"
	"testing"
)

// SkipOnWindows skips the test on Windows. Use it only if the subject of the test does not exist
// there, and give that as the reason. A test that fails only under Wine belongs in
// scripts/wine-failures.
func SkipOnWindows(t testing.TB, reason string) {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("skipped on Windows: " + reason)
	}
}

// PrivateMode returns the permissions that os.Stat reports for a file that was created with 0600.
// On Windows, they only show whether the file is read-only.
func PrivateMode() fs.FileMode {
	if runtime.GOOS == "windows" {
		return 0o666
	}
	return 0o600
}
