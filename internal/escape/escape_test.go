package escape_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/internal/escape"
)

func check(t *testing.T, escape func(string) string, cases map[string]string) {
	t.Helper()
	for in, want := range cases {
		if got := escape(in); got != want {
			t.Errorf("%q is escaped as %q, want %q", in, got, want)
		}
	}
}

func TestTerminal(t *testing.T) {
	check(t, escape.Terminal, map[string]string{
		"": "", `n\u00e9 "a"`: `n\u00e9 "a"`, "n\u00e9": "n\u00e9",
		"\x1b[2J": `\x1b[2J`, "a\r\n\tb": `a\r\n\tb`, "\u009b": `\u009b`,
		"a\u202eb\u2066": `a\u202eb\u2066`, "a\xffb": `a\xffb`,
	})
	check(t, escape.Lines, map[string]string{"a\r\nb\n": "a\\r\nb\n"})
}

func TestJSON(t *testing.T) {
	check(t, func(s string) string { return string(escape.JSON([]byte(s))) }, map[string]string{
		"\"\u00e9\u009b\u202e\U000e0001\"\n": "\"\u00e9" + `\u009b\u202e\udb40\udc01"` + "\n",
		"\"\ufffd\"":                         `"\ufffd"`,
	})
}

func TestCell(t *testing.T) {
	check(t, escape.Cell, map[string]string{
		"": "", "node-1": "node-1", "a=b": "a=b", "-1": "-1", "+0.5": "+0.5", "-1.5e-07": "-1.5e-07",
		"=1+1": "'=1+1", "-1+1": "'-1+1", "+A1": "'+A1", "@SUM(A1)": "'@SUM(A1)", "-Inf": "'-Inf",
		"  =1": "'  =1", "\t=1": `\t=1`, "\uff1d1": "'\uff1d1", "a;=1": "a;'=1", "-1\n": `'-1\n`,
	})
	cells := []string{"=a", "-2"}
	if got := escape.Record(cells); !slices.Equal(got, []string{"'=a", "-2"}) || cells[0] != "=a" {
		t.Errorf("Record returned %q and left its argument as %q", got, cells)
	}
}

func TestMarkdown(t *testing.T) {
	check(t, escape.Markdown, map[string]string{
		"ring (160): -1.5 %": "ring (160): -1.5 %",
		"![a](b)":            `!\[a\](b)`,
		"<img src=x>&lt;":    "&lt;img src=x>&amp;lt;",
		`a\|b`:               `a\\\|b`,
		"*a* _b_ `c`\n":      "\\*a\\* \\_b\\_ \\`c\\`\\\\n",
		"https://a.example":  `https\://a.example`,
		"WWW.a.example":      `WWW\.a.example`,
		"a@b.example":        "a@&#8288;b.example",
	})
}

func FuzzEscape(f *testing.F) {
	for _, seed := range []string{"=1", "-1", "\x1b\xff\u202e", `\[a](b)|<`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, s string) {
		text, cell, markdown := escape.Terminal(s), escape.Cell(s), escape.Markdown(s)
		if !escape.Printable(text+cell+markdown) || escape.Terminal(text) != text {
			t.Fatalf("%q is escaped as %q, %q and %q", s, text, cell, markdown)
		}
		if strings.IndexAny(strings.TrimSpace(cell), "=+-@") == 0 {
			if _, err := strconv.ParseFloat(cell, 64); err != nil && err.(*strconv.NumError).Err != strconv.ErrRange {
				t.Fatalf("cell %q is a formula", cell)
			}
		}
		if bare := strings.NewReplacer(`\\`, "", `\[`, "", `\|`, "").Replace(markdown); strings.ContainsAny(bare, "[|<") {
			t.Fatalf("%q contains markup", markdown)
		}
	})
}
