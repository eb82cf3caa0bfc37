// Package pages holds the Go blocks of README.md and docs/ as tested examples.
// The blocks of docs/concepts/vector-clocks.md are in package vectorclock instead. A test
// in internal/tidy fails if a page shows code that appears in no example.
package pages
