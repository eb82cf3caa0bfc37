// Command ringbench benchmarks consistent hashing algorithms on the user's own keys
// and nodes. It measures lookup time, load balance, key movement after membership
// changes, and cost in memory and build time. It also benchmarks vector clocks.
//
// Run ringbench --help for the commands and the exit codes.
//
// Each command is in the file of the same name. The code that run and clock share
// is in bench.go, and settings are in config.go and flags.go. Among the internal
// packages, algo provides the placements, keys the key sources, and topology the
// nodes. Package measure takes the measurements, result defines their file format,
// report and compare read that file, and budget checks it against limits. Packages
// plan, replay and tune implement the commands of those names, and golden
// implements verify.
package main

import "os"

func main() {
	os.Exit(run(os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}
