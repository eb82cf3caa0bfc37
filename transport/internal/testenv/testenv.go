// Package testenv lets a test choose its size, wait for its own sleeping goroutines,
// and declare that it skips under the race detector. Only test files may import it.
//
// Importing it adds the -long flag to the test binary:
//
//	go test ./transport                   a small, seeded case of each test
//	go test ./transport -long=moderate    the size that ".ci/run full" runs
//	go test ./transport -long             the full size, which can take minutes
//
// It is a partial copy of internal/testenv in the root module, which transport does not require.
package testenv

import (
	"errors"
	"flag"
	"os"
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

// Main runs the tests of a package, and exits. It makes garbage collections less frequent, because most
// tests have a small live heap and produce much garbage. Benchmarks and fuzzing keep the runtime's default.
func Main(m *testing.M) {
	flag.Parse()
	onlyTests := flag.Lookup("test.bench").Value.String() == "" && flag.Lookup("test.fuzz").Value.String() == ""
	if onlyTests && os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400)
	}
	os.Exit(m.Run())
}

// SkipUnderRace skips the test if the race detector is enabled. Use it for a
// slow test that starts no goroutines, or whose concurrency a smaller test
// covers, and give that as the reason.
func SkipUnderRace(t testing.TB, reason string) {
	t.Helper()
	info, ok := debug.ReadBuildInfo()
	if ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		t.Skip("skipped under the race detector: " + reason)
	}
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
