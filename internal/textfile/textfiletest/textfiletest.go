// Package textfiletest creates input files for the tests of the commands.
package textfiletest

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

// Variants returns text, which has LF line ends, in each other encoding and
// with each other line end that the commands must accept, by name.
func Variants(text string) map[string]string {
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	return map[string]string{
		"BOM":      "\ufeff" + text,
		"CRLF":     crlf,
		"CR":       strings.ReplaceAll(text, "\n", "\r"),
		"UTF-16LE": UTF16(binary.LittleEndian, "\ufeff"+crlf),
		"UTF-16BE": UTF16(binary.BigEndian, "\ufeff"+text),
	}
}

// UTF16 encodes text. It adds no byte order mark.
func UTF16(order binary.AppendByteOrder, text string) string {
	var data []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return string(data)
}

// File writes text to a temporary file and returns its path.
func File(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "input")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Sparse returns the path of a temporary file of size NUL bytes.
func Sparse(t *testing.T, size int64) string {
	t.Helper()
	path := File(t, "")
	if err := os.Truncate(path, size); err != nil {
		t.Fatal(err)
	}
	return path
}
