// Package fuzz holds property tests. Each states a law and the reason for it, and
// checks it on generated cases with a fixed seed.
//
// They are in a separate, unreleased module, so that gopter, which generates and
// shrinks the cases, stays out of users' module graphs. Native fuzz targets are in
// the packages that they test.
//
// A failure prints its seed. To repeat it, or to try another one:
//
//	go test ./fuzz -seed 12345
//
// See docs/internals/testing.md.
package fuzz
