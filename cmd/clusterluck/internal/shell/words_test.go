package shell

import (
	"slices"
	"testing"
)

func TestLinesSplitIntoWords(t *testing.T) {
	tests := []struct {
		system, line string
		want         []string // nil: an error
	}{
		{"linux", "", []string{}},
		{"linux", "  a\tb  ", []string{"a", "b"}},
		{"linux", `'a b' "c 'd'" e\ f ''`, []string{"a b", "c 'd'", "e f", ""}},
		{"linux", `'a\' "b\"c" x'y'z`, []string{`a\`, `b"c`, "xyz"}},
		{"linux", "'a", nil},
		{"linux", `"a\"`, nil},
		{"linux", `a\`, nil},
		{"windows", `C:\a\b.json "C:\a b\c" \\host\share`, []string{`C:\a\b.json`, `C:\a b\c`, `\\host\share`}},
		{"windows", `a\ b\`, []string{`a\`, `b\`}},
		{"windows", `'a\' "b\"c" it\'s`, []string{`a\`, `b"c`, "it's"}},
	}
	for _, tt := range tests {
		words, err := split(tt.line, tt.system)
		if (err == nil) != (tt.want != nil) || !slices.Equal(words, tt.want) {
			t.Errorf("on %s, %q is split into %q, %v, want %q", tt.system, tt.line, words, err, tt.want)
		}
	}
}

func FuzzSplitUndoesQuote(f *testing.F) {
	for _, word := range []string{"a", "a b", "a\tb", "", `it's`, `"\`, `C:\it's\`} {
		f.Add(word)
	}
	f.Fuzz(func(t *testing.T, word string) {
		word = string([]rune(word)) // a line is UTF-8
		for _, system := range []string{"linux", "windows"} {
			if words, err := split(Quote(word), system); err != nil || !slices.Equal(words, []string{word}) {
				t.Errorf("on %s, %q is quoted as %s, which is %q, %v", system, word, Quote(word), words, err)
			}
		}
	})
}
