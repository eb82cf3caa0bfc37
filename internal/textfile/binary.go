package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// HeadSize is the number of bytes that [RefuseBinary] examines. A document may begin with pages of text.
const HeadSize = 64 << 10

const (
	// blockSize is the size of the parts of that sample which are judged separately.
	blockSize = 1 << 10

	// strayControls is the number of control characters that any text may have.
	strayControls = 3
)

// RefuseBinary returns an error if the data that starts with head is compressed or binary, which
// includes UTF-16 that has not been converted. It accepts text in a single-byte encoding, and text with a
// few stray bytes, such as a list with some binary keys.
func RefuseBinary(head []byte) error {
	if format := Compression(head); format != "" {
		return fmt.Errorf("the input is compressed with %s; decompress it first", format)
	}

	// A tenth of random bytes are control characters. One block with half as many decides, because a document or an
	// archive has its binary parts among plain text.
	for block := range slices.Chunk(head[:min(len(head), HeadSize)], blockSize) {
		separatedText := bytes.IndexByte(block, 0) < 0 && utf8.Valid(trimPartialRunes(block)) // its fields may end in controls
		if controls(block) > strayControls+min(len(head), blockSize)/20 && !separatedText {
			return errors.New("the input is binary data, or UTF-16 without a byte order mark; export it as UTF-8 text")
		}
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

// trimPartialRunes removes the non-ASCII bytes at both ends of a block, where a character may have been cut.
func trimPartialRunes(b []byte) []byte {
	return bytes.TrimFunc(b, func(r rune) bool { return r >= utf8.RuneSelf })
}
