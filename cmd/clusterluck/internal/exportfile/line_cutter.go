package exportfile

import (
	"bytes"
	"io"
)

// A lineCutter ends each line of UTF-8 text after limit bytes, and drops its rest. The lines that follow a
// long one can then be read in bounded memory.
type lineCutter struct {
	source io.Reader
	limit  int

	length int  // of the current line, up to limit+1
	cutCR  bool // the last byte was the CR at the end of a line that was cut
}

func (c *lineCutter) Read(p []byte) (kept int, err error) {
	for kept == 0 && err == nil && len(p) > 0 {
		var n int
		n, err = c.source.Read(p)

		// If no line can reach the limit within these bytes, all of them pass.
		if c.length+n <= c.limit && !c.cutCR && bytes.IndexByte(p[:n], '\r') < 0 {
			c.length += n
			if bytes.IndexByte(p[:n], '\n') >= 0 {
				c.length = n - 1 - bytes.LastIndexByte(p[:n], '\n')
			}
			kept = n
			continue
		}

		for _, b := range p[:n] {
			if b, ok := c.pass(b); ok {
				p[kept] = b
				kept++
			}
		}
	}
	return kept, err
}

// pass returns the output for the next byte, if it has any.
func (c *lineCutter) pass(b byte) (_ byte, ok bool) {
	cut := c.length > c.limit || c.cutCR && b == '\n'
	c.cutCR = cut && b == '\r'
	if b == '\n' || b == '\r' {
		c.length = 0
		return b, !cut
	}
	if cut {
		return 0, false
	}
	c.length++
	if c.length > c.limit { // the line ends at once, because the input may be endless
		return '\n', true
	}
	return b, true
}
