package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// HeadSize is the number of bytes that [RefuseBinary] examines.
const HeadSize = 512

// strayControls is the number of control characters that any text may have.
const strayControls = 3

// RefuseBinary returns an error if the data that starts with head is compressed or binary, which
// includes UTF-16 that has not been converted. It accepts text in a single-byte encoding, and text with a
// few stray bytes, so that the caller can report their line.
func RefuseBinary(head []byte) error {
	head = head[:min(len(head), HeadSize)]
	if format := Compression(head); format != "" {
		return fmt.Errorf("the input is compressed with %s; decompress it first", format)
	}

	n, hasNUL, invalid := controls(head), bytes.IndexByte(head, 0) >= 0, !validPrefix(head)
	// A tenth of random bytes are control characters.
	mostlyBinary := n > strayControls+len(head)/20 && (hasNUL || invalid)
	// An archive or a snapshot may hold plain text after a short header.
	binaryHeader := n > strayControls && hasNUL && invalid
	if mostlyBinary || binaryHeader {
		return errors.New("the input is binary data, or UTF-16 without a byte order mark; export it as UTF-8 text")
	}
	return nil
}

// controls counts the control characters that text does not contain.
func controls(b []byte) (n int) {
	for _, c := range b {
		if c < ' ' && !strings.ContainsRune("\t\n\v\f\r\x1b", rune(c)) {
			n++
		}
	}
	return n
}

// validPrefix reports whether b is UTF-8, allowing an incomplete last character.
func validPrefix(b []byte) bool {
	for cut := range min(utf8.UTFMax, len(b)+1) {
		if utf8.Valid(b[:len(b)-cut]) {
			return true
		}
	}
	return false
}
