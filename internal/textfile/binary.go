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

	// A file starts with a binary header if its first headerSize bytes have more than headerControls control characters.
	// A key that Java has serialized has up to four.
	headerSize     = 16
	headerControls = 4

	// paddedHeaderSize is the size of a header that may consist mostly of NULs, as in a tar archive.
	paddedHeaderSize = 512
)

// RefuseBinary returns an error if the data that starts with head is compressed or binary, which
// includes UTF-16 that has not been converted. It accepts text in a single-byte encoding, and text with a
// few stray bytes, such as a list with some binary keys, or with a hole that a crash has left.
func RefuseBinary(head []byte) error {
	if format := Compression(head); format != "" {
		return fmt.Errorf("the input is compressed with %s; decompress it first", format)
	}

	// An archive may hold nothing but plain text after its header.
	sample, header := shrinkHoles(head[:min(len(head), HeadSize)]), head[:min(len(head), headerSize)]
	if controls(header) > headerControls && isBinary(header) {
		return errBinary
	}

	// One block decides, because a document has its binary parts among plain text.
	for block := range slices.Chunk(sample, blockSize) {
		if controls(block) > strayControls && binaryBytes(block) > min(len(sample), blockSize)/2 {
			return errBinary
		}
	}
	return nil
}

var errBinary = errors.New("the input is binary data, or UTF-16 without a byte order mark; export it as UTF-8 text")

// shrinkHoles replaces each run of NULs after the first paddedHeaderSize bytes with one NUL. A hole of any length then
// damages only one line. It does not modify sample.
func shrinkHoles(sample []byte) []byte {
	if len(sample) <= paddedHeaderSize {
		return sample
	}
	sample = bytes.Clone(sample)
	rest := slices.CompactFunc(sample[paddedHeaderSize:], func(a, b byte) bool { return a == 0 && b == 0 })
	return sample[:paddedHeaderSize+len(rest)]
}

// binaryBytes returns the total length of the binary lines in a block.
func binaryBytes(block []byte) (n int) {
	for line := range bytes.Lines(block) {
		if isBinary(line) {
			n += len(line)
		}
	}
	return n
}

// isBinary reports whether b has more than stray control characters, and is not UTF-8 text whose fields they separate.
// A tenth of random bytes are control characters, so half as many suffice in a short line.
func isBinary(b []byte) bool {
	if controls(b) <= min(strayControls, len(b)/20) {
		return false
	}
	return bytes.IndexByte(b, 0) >= 0 || !utf8.Valid(trimPartialRunes(b))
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

// trimPartialRunes removes the non-ASCII bytes at both ends of b, where a character may have been cut.
func trimPartialRunes(b []byte) []byte {
	return bytes.TrimFunc(b, func(r rune) bool { return r >= utf8.RuneSelf })
}
