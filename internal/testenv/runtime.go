package testenv

import (
	"flag"
	"os"
	"runtime"
	"runtime/debug"
)

// PreferOneCPU limits the tests of a package to one CPU. Call it from TestMain, before [Main], if
// most of them run on a fake clock. Their goroutines mostly take turns, so a second thread adds
// wakeups and takes a CPU from another package's tests.
//
// It has no effect under the race detector or with -long, which therefore cover parallel
// execution. GOMAXPROCS, -cpu, -bench and -fuzz override it too.
func PreferOneCPU() {
	if onlyTests() && !Long() && !raceEnabled() && os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(1)
	}
}

// collectLess makes garbage collections less frequent. Most tests have a small live heap and
// produce much garbage, so the default setting would collect after every few megabytes.
func collectLess() {
	if onlyTests() && os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400)
	}
}

// onlyTests reports whether the binary runs neither benchmarks nor fuzzing. Those keep the
// runtime's defaults.
func onlyTests() bool {
	if !flag.Parsed() {
		flag.Parse()
	}
	return flag.Lookup("test.bench").Value.String() == "" && flag.Lookup("test.fuzz").Value.String() == ""
}
