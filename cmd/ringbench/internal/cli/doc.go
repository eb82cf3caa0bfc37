// Package cli holds the code that all ringbench commands share: exit codes, errors
// with exit codes, progress bars, and the escaping of JSON output.
//
// The package keeps no state. A [Progress] is safe for concurrent use.
package cli
