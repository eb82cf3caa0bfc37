package cli_test

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
)

func TestJSONEscapesControlCharacters(t *testing.T) {
	const hostile = "\x1b[2J\u009b2J\u202eevil\u2028\U000e0001<b>&\x00 \u00fc \U0001f600"
	for _, format := range []cli.Format{cli.JSON, cli.NDJSON} {
		var b strings.Builder
		if err := format.WriteJSON(&b, map[string]string{hostile: hostile}); err != nil {
			t.Fatal(err)
		}
		for _, r := range b.String() {
			if r != '\n' && !unicode.IsPrint(r) {
				t.Errorf("%s prints %U", format, r)
			}
		}
		var back map[string]string
		if err := json.Unmarshal([]byte(b.String()), &back); err != nil || back[hostile] != hostile {
			t.Errorf("%s: %q reads as %q: %v", format, b.String(), back, err)
		}
		if !strings.Contains(b.String(), "<b>&\\u0000 \u00fc") {
			t.Errorf("%s escapes harmless characters: %s", format, b.String())
		}
		if lines := strings.Count(b.String(), "\n"); (format == cli.NDJSON) != (lines == 1) {
			t.Errorf("%s has %d lines", format, lines)
		}
	}
}

func TestFormatSet(t *testing.T) {
	f := cli.Table
	if err := f.Set("ndjson"); err != nil || f != cli.NDJSON {
		t.Errorf("ndjson sets %q: %v", f, err)
	}
	if err := f.Set("yaml"); err == nil || f != cli.NDJSON {
		t.Errorf("yaml sets %q: %v", f, err)
	}
}
