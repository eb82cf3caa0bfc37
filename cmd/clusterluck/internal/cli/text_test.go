package cli_test

import (
	"bytes"
	"strings"
	"testing"
	"unicode"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
)

// hostile lists valid node IDs that are unsafe or awkward to print unescaped.
var hostile = []string{
	"a\x1b[2J\x1b]0;title\ab", // clears the screen
	"a\u009b31mb",             // an escape sequence that starts with the one-character CSI
	"user\u202egnp.exe",       // reverses the text direction
	"a\nb c",                  // looks like two nodes
	"\U000e0041tag",           // invisible
	strings.Repeat("long", 60),
	"\u05d0\u05d1\u05d2", // harmless right-to-left letters
}

func TestSafeEscapesAndShortens(t *testing.T) {
	for _, id := range hostile {
		got := cli.Safe(id)
		if i := strings.IndexFunc(got, func(r rune) bool { return !unicode.IsPrint(r) }); i >= 0 || cli.Width(got) > 48 {
			t.Errorf("Safe(%q) = %q, of %d columns", id, got, cli.Width(got))
		}
	}
	if a, b := cli.Safe(strings.Repeat("x", 99)+"1"), cli.Safe(strings.Repeat("x", 99)+"2"); a == b {
		t.Errorf("two long ids are both %q", a)
	}
	path := "/" + strings.Repeat("folder/", 20) + "file"
	if got := cli.Line(path); got != path {
		t.Errorf("a path of %d letters is cut to %q", len(path), got)
	}
	if got := cli.Safe(`a\x1b`); got != `a\\x1b` {
		t.Errorf("a backslash in an id reads as an escape: %s", got)
	}
}

func TestGridIsAligned(t *testing.T) {
	table := cli.NewGrid("node", ">weight", "state")
	table.Row("a", "3", "alive")
	table.Row("\u4e2d\u6587", "12", "down") // two columns each
	table.Row("c")
	var b strings.Builder
	if _, err := table.WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	want := "node  weight  state\na          3  alive\n\u4e2d\u6587      12  down\nc\n"
	if b.String() != want {
		t.Errorf("the table is\n%s\nwant\n%s", b.String(), want)
	}
}

func TestNDJSONPrintsOneElementPerLine(t *testing.T) {
	list := []int{1, 2}
	for format, want := range map[cli.Format]string{cli.JSON: "[\n  1,\n  2\n]\n", cli.NDJSON: "1\n2\n"} {
		var b bytes.Buffer
		if err := format.Answer(&b, list, nil); err != nil || b.String() != want {
			t.Errorf("%s: %q, error %v, want %q", format, b.String(), err, want)
		}
	}
}
