// Package testenv isolates tests from the user's settings. It also lets a test choose
// its size, measure memory, wait for another process or for its own sleeping goroutines,
// and declare that it skips under the race detector. Only test files may import it.
//
// Importing it adds the -long flag to the test binary:
//
//	go test ./hashring                   a small, seeded case of each test
//	go test ./hashring -long=moderate    the size that ".ci/run full" runs
//	go test ./hashring -long             the full size, which can take minutes
package testenv

import (
	"errors"
	"flag"
	"runtime/debug"
	"slices"
	"testing"
)

// Size returns the argument that the -long flag selects.
func Size[T any](quick, moderate, full T) T {
	return [...]T{quick, moderate, full}[*size]
}

// Long reports whether the -long flag selects the moderate or the full size.
func Long() bool { return *size > 0 }

// SkipUnderRace skips the test if the race detector is enabled. Use it for a
// slow test that starts no goroutines, or whose concurrency a smaller test
// covers, and give that as the reason.
func SkipUnderRace(t testing.TB, reason string) {
	t.Helper()
	if raceEnabled() {
		t.Skip("skipped under the race detector: " + reason)
	}
}

func raceEnabled() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// size is the value of the -long flag: an index into the arguments of Size.
var size = func() *int {
	n := new(int)
	flag.BoolFunc("long", "run tests at full size, or with -long=moderate at moderate size", func(s string) error {
		if *n = slices.Index([]string{"false", "moderate", "true"}, s); *n < 0 {
			return errors.New("want -long or -long=moderate")
		}
		return nil
	})
	return n
}()
