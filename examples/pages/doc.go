// Package pages holds the Go blocks of README.md and docs/ as tested examples.
// The blocks of docs/concepts/vector-clocks.md are in package vectorclock instead. A test
// in internal/tidy fails if a page shows code that appears in no example.
//
// TestTutorialPages follows the pages of docs/tutorials, and checks the output that they show.
package pages
