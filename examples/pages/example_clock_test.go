package pages_test

import (
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/vectorclock"
)

// This example, shown in README.md, compares two versions of a value.
func Example_clock() {
	var mine, theirs vectorclock.Clock // the versions of one value on two replicas
	// Check the error unless the actor is a constant: an empty actor is rejected, and the write goes unrecorded.
	mine.Increment("replica-1", time.Now().UnixMicro())
	theirs = mine.Clone() // replica 2 receives the value, then updates it
	theirs.Increment("replica-2", time.Now().UnixMicro())

	switch mine.Compare(&theirs) {
	case vectorclock.Before:
		fmt.Println("take theirs: it supersedes mine")
	case vectorclock.After, vectorclock.Equal:
		fmt.Println("keep mine")
	case vectorclock.Concurrent:
		fmt.Println("conflict: keep both, or merge them")
	}
	// Output: take theirs: it supersedes mine
}
