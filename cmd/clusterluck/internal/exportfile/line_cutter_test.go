package exportfile

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestLineCutterKeepsTheNumbersOfLines(t *testing.T) {
	for text, want := range map[string]string{
		"abc\r\nd":         "abc\r\nd",
		"abcd\n\ne":        "abc\n\ne",
		"abcdef\r\n\r\ng":  "abc\n\r\ng",
		"abcdef\r\rghijkl": "abc\n\rghi\n",
	} {
		got, err := io.ReadAll(&lineCutter{source: iotest.OneByteReader(strings.NewReader(text)), limit: 3})
		if string(got) != want || err != nil {
			t.Errorf("%q reads as %q, %v, want %q", text, got, err, want)
		}
	}
}
