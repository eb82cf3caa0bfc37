// Package textfile reads text files as editors, shells and spreadsheets save
// them: in UTF-8 or UTF-16, with a byte order mark (BOM) or without one, and
// with LF, CRLF or CR line ends. It also limits their size and locates errors
// in them. The commands share it; it imports only the standard library.
package textfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"unicode/utf16"
	"unicode/utf8"
)

// ErrEncoding reports text that cannot be converted to UTF-8.
var ErrEncoding = errors.New("save the file as UTF-8")

// NewReader returns a reader of the text in r as UTF-8. It drops a UTF-8 BOM
// and decodes UTF-16 that starts with a BOM. Reading fails with an error that
// wraps [ErrEncoding] for UTF-32, for invalid UTF-16, and for UTF-16 without a
// BOM that starts with two ASCII characters. Any other input passes through
// unchanged, even if it is not valid UTF-8. Line ends are never changed.
//
// NewReader itself reads nothing, and the reader never waits for input beyond
// the end of a line, so r may be interactive.
func NewReader(r io.Reader) io.Reader { return &reader{source: r} }

type reader struct {
	source io.Reader
	text   io.Reader // nil until the encoding is known
}

func (r *reader) Read(p []byte) (int, error) {
	if r.text == nil {
		r.text = detect(r.source)
	}
	return r.text.Read(p)
}

// detect reads the first bytes of r and returns the reader for their encoding.
func detect(r io.Reader) io.Reader {
	head := make([]byte, 0, 4)
	for len(head) < cap(head) && !bytes.HasSuffix(head, []byte("\n")) {
		n, err := r.Read(head[len(head):cap(head)])
		head = head[:len(head)+n]
		if err != nil {
			r = failed{err} // a terminal reports EOF only once
			break
		}
	}
	after := func(n int) io.Reader { return io.MultiReader(bytes.NewReader(head[n:]), r) }
	switch shape := shape(head); {
	case string(head) == "\xff\xfe\x00\x00", string(head) == "\x00\x00\xfe\xff", shape == "a000", shape == "000a":
		return failed{fmt.Errorf("UTF-32 is not supported: %w", ErrEncoding)}
	case shape == "a0a0", shape == "0a0a":
		return failed{fmt.Errorf("UTF-16 without a byte order mark is not supported: %w", ErrEncoding)}
	case bytes.HasPrefix(head, []byte("\xef\xbb\xbf")):
		return after(3)
	case bytes.HasPrefix(head, []byte("\xff\xfe")):
		return &utf16Reader{source: bufio.NewReader(after(2)), order: binary.LittleEndian, offset: 2}
	case bytes.HasPrefix(head, []byte("\xfe\xff")):
		return &utf16Reader{source: bufio.NewReader(after(2)), order: binary.BigEndian, offset: 2}
	}
	return after(0)
}

// shape maps each byte to '0' (NUL), 'a' (ASCII text) or '?'.
func shape(head []byte) string {
	s := bytes.Repeat([]byte("?"), len(head))
	for i, b := range head {
		switch {
		case b == 0:
			s[i] = '0'
		case ' ' <= b && b <= '~', b == '\t', b == '\n', b == '\r':
			s[i] = 'a'
		}
	}
	return string(s)
}

// failed is a reader that returns only its error.
type failed struct{ err error }

func (f failed) Read([]byte) (int, error) { return 0, f.err }

type utf16Reader struct {
	source  *bufio.Reader
	order   binary.ByteOrder
	offset  int64        // bytes consumed, including the BOM
	decoded bytes.Buffer // not yet returned
	err     error
}

func (u *utf16Reader) Read(p []byte) (int, error) {
	// Block for the first character only.
	for u.err == nil && (u.decoded.Len() == 0 || u.decoded.Len() < len(p) && u.source.Buffered() >= 2) {
		var c rune
		if c, u.err = u.next(); u.err == nil {
			u.decoded.WriteRune(c)
		}
	}
	if u.decoded.Len() == 0 {
		return 0, u.err
	}
	return u.decoded.Read(p)
}

// next decodes one character.
func (u *utf16Reader) next() (rune, error) {
	b, err := u.source.Peek(2)
	var c rune
	if err == nil {
		if c = rune(u.order.Uint16(b)); utf16.IsSurrogate(c) {
			b, err = u.source.Peek(4)
		}
	}
	switch {
	case err == io.EOF && len(b) > 0:
		return 0, fmt.Errorf("truncated UTF-16 character at byte %d: %w", u.offset, ErrEncoding)
	case err != nil:
		return 0, err
	case len(b) == 4:
		if c = utf16.DecodeRune(c, rune(u.order.Uint16(b[2:]))); c == utf8.RuneError {
			return 0, fmt.Errorf("invalid UTF-16 at byte %d: %w", u.offset, ErrEncoding)
		}
	}
	u.offset += int64(len(b))
	_, err = u.source.Discard(len(b))
	return c, err
}

// Lines yields the lines of r, decoded as by [NewReader] and split as by
// [ScanLines]. It ends after the first error, which is a [*LimitError] for a line
// of more than limit bytes. It never yields a line that an error cut short.
func Lines(r io.Reader, limit int) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		lines := bufio.NewScanner(NewReader(r))
		lines.Buffer(nil, limit+len("\r\n"))
		lines.Split(func(data []byte, atEOF bool) (int, []byte, error) {
			advance, line, err := ScanLines(data, atEOF && lines.Err() == nil)
			if len(line) > limit {
				return 0, nil, bufio.ErrTooLong
			}
			return advance, line, err
		})
		for lines.Scan() {
			if !yield(lines.Text(), nil) {
				return
			}
		}
		if err := lines.Err(); err == bufio.ErrTooLong {
			yield("", &LimitError{int64(limit)})
		} else if err != nil {
			yield("", err)
		}
	}
}

// ScanLines is like [bufio.ScanLines], but a line ends with LF, CRLF or CR.
func ScanLines(data []byte, atEOF bool) (advance int, line []byte, err error) {
	switch i := bytes.IndexAny(data, "\r\n"); {
	case i < 0 && atEOF && len(data) > 0:
		return len(data), data, nil
	case i < 0, data[i] == '\r' && i+1 == len(data) && !atEOF: // an LF may follow
		return 0, nil, nil
	case bytes.HasPrefix(data[i:], []byte("\r\n")):
		return i + 2, data[:i], nil
	default:
		return i + 1, data[:i], nil
	}
}
