package main

import (
	"bytes"
	"testing"
)

func TestBothNodesCount(t *testing.T) {
	const want = `a adds 1 to the counter on a: 1
a adds 1 to the counter on b: 1
b adds 2 to the counter on a: 3
b adds 2 to the counter on b: 3
total 6; no reply from [nowhere]
`
	var out, errs bytes.Buffer
	if code := run(t.Context(), &out, &errs); code != 0 {
		t.Fatalf("exit %d: %s", code, errs.String())
	}
	if out.String() != want {
		t.Errorf("printed\n%s\nwant\n%s", out.String(), want)
	}
}
