package pages_test

import (
	"fmt"
	"log"
	"time"

	"github.com/clusterluck/clusterluck/vectorclock"
)

// This example, shown in README.md, compares two versions of a value.
func Example_clock() {
	var mine vectorclock.Clock // the version of a value on one replica
	theirs := mine             // another replica receives the value, then updates it
	if _, err := theirs.Increment("replica-2", time.Now().UnixMicro()); err != nil {
		log.Fatal(err)
	}
	fmt.Println(mine.Compare(&theirs)) // before; after a write on both sides, concurrent
	// Output: before
}
