package sqlbase

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestCleanDocument(t *testing.T) {
	for doc, want := range map[string]string{
		` null `:               ``,
		`"\u0000\u0001"`:       `"\ufffd\u0001"`,
		`"\\u0000\\\u0000"`:    `"\\u0000\\\ufffd"`,
		`"\uD83D\uDE00"`:       `"\uD83D\uDE00"`,
		`"\ude00\ud83d"`:       `"\ufffd\ufffd"`,
		`"\ud83d\ud83d\ude00"`: `"\ufffd\ud83d\ude00"`,
		"\"\xff\"":             "\"\ufffd\"",
	} {
		if got := CleanDocument([]byte(doc)); string(got) != want {
			t.Errorf("CleanDocument(%q) = %q, want %q", doc, got, want)
		}
	}
}

// FuzzCleanDocument compares the result with that of package json, which also replaces unpaired surrogates.
func FuzzCleanDocument(f *testing.F) {
	f.Add(`a\u0000\\u0000\ud800\ud83d\ude00`)
	f.Add(`\u00`) // truncated
	f.Fuzz(func(t *testing.T, content string) {
		doc := []byte(`"` + content + `"`)
		clean := CleanDocument(doc)
		var before, after string
		if !utf8.Valid(doc) || json.Unmarshal(doc, &before) != nil {
			return
		}
		if err := json.Unmarshal(clean, &after); err != nil || after != strings.ReplaceAll(before, "\x00", "\ufffd") {
			t.Errorf("CleanDocument(%q) = %q, with error %v", doc, clean, err)
		}
	})
}
