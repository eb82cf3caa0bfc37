package keys

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/clusterluck/clusterluck/internal/textfile"
)

// LineMax is the length of the longest line that is read, in bytes. A longer
// one is skipped.
const LineMax = 1 << 16

const (
	skipMax     = 64 << 20 // bytes of the longest line that is skipped; a longer one is an error
	sampleLines = 100      // lines examined to detect a format
)

// emptyLine is the reason for skipping an empty line. A quoted CSV field may
// contain one.
var emptyLine = skip("empty line")

// A line is a line of input without its ending.
type line struct {
	n    int64 // from 1
	text []byte
	why  *lineError // not nil if the line must be skipped

	startsFile bool // it had a byte order mark, as where files were concatenated
}

// unwrap replaces the text of a usable line with the text inside its envelope.
func (l *line) unwrap(open func([]byte) []byte) {
	if l.why != nil {
		return
	}
	if l.text = open(l.text); len(l.text) == 0 {
		l.why = emptyLine
	}
}

// A lineReader splits a stream into lines and can look ahead.
type lineReader struct {
	scanner *bufio.Scanner
	pending []line // read ahead
	n       int64  // lines read so far, including the pending ones
	err     error  // the failure that ended the input

	open     func([]byte) []byte // removes a log collector's envelope; may be nil
	anyBytes bool                // a line may contain NUL

	long  int    // bytes discarded of the current line
	start []byte // the first of them
}

func newLineReader(r io.Reader, anyBytes bool) *lineReader {
	l := &lineReader{scanner: bufio.NewScanner(r), anyBytes: anyBytes}
	l.scanner.Buffer(make([]byte, 2*LineMax), 2*LineMax)
	l.scanner.Split(l.split)
	return l
}

// split is [textfile.ScanLines], but discards the start of a line that is too long.
func (l *lineReader) split(data []byte, atEOF bool) (int, []byte, error) {
	// After a failed read, the last line is incomplete.
	advance, text, _ := textfile.ScanLines(data, atEOF && l.scanner.Err() == nil)
	if advance > 0 || len(data) <= LineMax+1 {
		return advance, text, nil
	}
	if l.long == 0 {
		l.start = bytes.Clone(data[:skipTextMax])
	}
	if l.long += len(data) - 1; l.long > skipMax {
		return 0, nil, fmt.Errorf("%w: no line break in %d MiB; the limit for a line is %d bytes", ErrTooLarge, skipMax>>20, LineMax)
	}
	return len(data) - 1, nil, nil // the last byte may be a CR
}

// next returns the next line, which is valid until the next call. At the end of
// the input it reports false, and err is set if reading failed.
func (l *lineReader) next() (line, bool) {
	if len(l.pending) == 0 {
		return l.scan()
	}
	first := l.pending[0]
	l.drop(1)
	return first, true
}

// peek returns the line i places ahead without consuming it.
func (l *lineReader) peek(i int) (line, bool) {
	for len(l.pending) <= i {
		next, ok := l.scan()
		if !ok {
			return line{}, false
		}
		next.text = bytes.Clone(next.text)
		l.pending = append(l.pending, next)
	}
	return l.pending[i], true
}

// drop consumes n lines that peek has returned.
func (l *lineReader) drop(n int) { l.pending = l.pending[n:] }

// sample returns the usable lines among the next few without consuming them.
func (l *lineReader) sample() (texts []string) {
	for i := 0; len(texts) < sampleLines && i < 10*sampleLines; i++ {
		next, ok := l.peek(i)
		if !ok {
			break
		}
		if next.why == nil {
			texts = append(texts, string(next.text))
		}
	}
	return texts
}

// find returns the number of the first pending line with a text from sample.
func (l *lineReader) find(text string) int64 {
	return l.pending[slices.IndexFunc(l.pending, func(p line) bool { return string(p.text) == text })].n
}

func (l *lineReader) scan() (line, bool) {
	if l.err != nil || !l.scanner.Scan() {
		l.err = l.scanner.Err()
		return line{}, false
	}
	l.n++
	next := line{n: l.n}
	next.text, next.startsFile = bytes.CutPrefix(l.scanner.Bytes(), []byte("\ufeff"))
	switch size := l.long + len(next.text); {
	case size > LineMax:
		if next.why = skipf("line too long", "%d bytes, limit %d", size, LineMax); l.long > 0 {
			next.text, l.long = l.start, 0
		}
	case size == 0:
		next.why = emptyLine
	case !l.anyBytes && bytes.IndexByte(next.text, 0) >= 0:
		next.why = skip("contains a NUL byte; is this a text file?")
	}
	if l.open != nil {
		next.unwrap(l.open)
	}
	return next, true
}

// A ctxReader returns from Read as soon as its context is done, even if the
// underlying reader is blocked on a pipe or a terminal. It reads ahead by one
// buffer.
type ctxReader struct {
	ctx    context.Context
	chunks <-chan chunk
	rest   []byte
	err    error
}

type chunk struct {
	data []byte
	err  error
}

func newCtxReader(ctx context.Context, r io.Reader) *ctxReader {
	chunks := make(chan chunk)
	go func() {
		defer close(chunks)
		var bufs [2][1 << 16]byte
		for i := 0; ; i ^= 1 {
			n, err := r.Read(bufs[i][:])
			select {
			case chunks <- chunk{bufs[i][:n], err}:
			case <-ctx.Done():
				return
			}
			if err != nil {
				return
			}
		}
	}()
	return &ctxReader{ctx: ctx, chunks: chunks}
}

func (c *ctxReader) Read(p []byte) (int, error) {
	for len(c.rest) == 0 {
		if c.err != nil {
			return 0, c.err
		}
		if err := c.ctx.Err(); err != nil {
			return 0, err
		}
		select {
		case next := <-c.chunks:
			c.rest, c.err = next.data, next.err
		case <-c.ctx.Done():
			return 0, c.ctx.Err()
		}
	}
	n := copy(p, c.rest)
	c.rest = c.rest[n:]
	return n, nil
}
