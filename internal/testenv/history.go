package testenv

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

// unseeded lists the inputs of a schedule that differ between two runs of one seed.
const unseeded = "the order in which goroutines run, the case that a select takes, and the order of maps"

// KeepHistory reports the history of a schedule that has failed. A seed may fail only once in many runs, and the
// output of that run is easily lost, so it also writes the history to a new temporary file, which nothing removes.
// alsoUnseeded names the schedule's own inputs that its seed does not determine, if it has any.
func KeepHistory(t testing.TB, history string, alsoUnseeded ...string) {
	t.Helper()
	var text strings.Builder
	fmt.Fprintf(&text, "%s\n%s\nThe seed does not determine %s.\n", t.Name(), history, unseeded)
	for _, input := range alsoUnseeded {
		fmt.Fprintf(&text, "Nor does it determine %s.\n", input)
	}
	t.Log(text.String())

	name := regexp.MustCompile(`\W+`).ReplaceAllString(t.Name(), "-")
	f, err := os.CreateTemp("", "clusterluck-"+name+"-*.txt")
	if err == nil {
		defer f.Close()
		_, err = f.WriteString(text.String())
	}
	if err != nil {
		t.Logf("cannot keep the history: %v", err)
		return
	}
	t.Logf("the history is in %s", f.Name())
}
