package main

import (
	"bytes"
	"testing"
)

func TestBothNodesCount(t *testing.T) {
	const want = `a adds 1 to counter: 1
a adds 1 to counter@a: 2
a adds 1 to counter@b: 1
b adds 2 to counter: 3
b adds 2 to counter@a: 4
b adds 2 to counter@b: 5
total 9; no reply from [counter@nowhere]
`
	var out, errs bytes.Buffer
	if code := run(t.Context(), &out, &errs); code != 0 {
		t.Fatalf("exit %d: %s", code, errs.String())
	}
	if out.String() != want {
		t.Errorf("printed\n%s\nwant\n%s", out.String(), want)
	}
}
