// Package fuzz holds property tests, and its subdirectories hold the fuzz targets of the
// ring and the clock. The module is not released, so that gopter, which generates and shrinks
// the cases, stays out of users' module graphs.
//
// Each property test states a law and the reason for it, and checks it on generated cases
// with a fixed seed. A failure prints its seed. To repeat it, or to try another one:
//
//	go test ./fuzz -seed 12345
//
// Targets that need unexported names, and those of the other modules, are in the packages
// that they test. To run every target of the repository, or a single one:
//
//	FUZZTIME=20s .ci/run fuzz
//	go test -fuzz FuzzDecodeCBOR ./fuzz/vectorclock
//
// See docs/internals/testing.md.
package fuzz
