package main

import (
	"fmt"
	"strings"
	"testing"
)

// repeated returns format applied to the numbers 1 to n.
func repeated(format string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i+1)
	}
	return b.String()
}

func TestWorkThatWouldTakeHoursIsRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFiles(t, map[string]string{"nodes": repeated("n%d\n", 10_000)})
	for _, tt := range []struct {
		code       int
		line, want string
	}{
		{2, "replay --topology nodes --trace seq:n=1e4 --window 1 --csv", "use a larger --window"},
		{2, "run --algo rendezvous --nodes 100001 --keys seq:n=9 --only memory", "limit of 100000 nodes"},
		{8, "tune --nodes 1e5 --peak 1.1 --keys seq:n=1000", "A key cannot be split"},
	} {
		if stdout, stderr := expect(t, tt.code, tt.line); !strings.Contains(strings.Join(strings.Fields(stdout+stderr), " "), tt.want) {
			t.Errorf("%s: want %q in:\n%s%s", tt.line, tt.want, stdout, stderr)
		}
	}
}

func TestIDsStayText(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFiles(t, map[string]string{"nodes": `["=1+1", "-5", "\u001b[31m\u202e"]`, "one": "a\n"})
	const replay = "replay --topology nodes --trace seq:n=99"
	if csv, _ := expect(t, 0, replay+" --csv"); !strings.Contains(csv, ",'=1+1,") || !strings.Contains(csv, ",-5,") {
		t.Errorf("want a neutralized formula and an unchanged number:\n%s", csv)
	}
	for _, line := range []string{replay, replay + " --csv", replay + " --json", "plan --from one --to nodes", "plan --from one --to nodes --json"} {
		if stdout, stderr := expect(t, 0, line); strings.ContainsAny(stdout+stderr, "\x1b\u202e") {
			t.Errorf("%s prints control characters: %q", line, stdout+stderr)
		}
	}
	if _, stderr := expect(t, 2, replay+" --window "+strings.Repeat("x", 5000)); len(stderr) > 1200 {
		t.Errorf("the error has %d bytes", len(stderr))
	}
}

func TestKeysAreEscapedForATerminal(t *testing.T) {
	var got strings.Builder
	w := &escapedLines{w: &got}
	for _, part := range []string{"\x1b[2J\n\xc3", "\xa9\n"} { // splits a character
		fmt.Fprint(w, part)
	}
	if want := "\\x1b[2J\n\u00e9\n"; got.String() != want {
		t.Errorf("got %q, want %q", got.String(), want)
	}
}
