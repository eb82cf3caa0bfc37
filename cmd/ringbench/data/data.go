// Package data embeds the input that ships with ringbench, a word list and an
// access log, so that it has realistic keys wherever it runs. README.md in this
// directory gives their origins and licenses.
//
// The package keeps no state; every call returns a new reader.
package data

import (
	"compress/gzip"
	_ "embed"
	"io"
	"strings"
)

//go:embed words.txt.gz
var words string

//go:embed access.log.gz
var access string

// Words returns the word list: one English word per line, sorted.
func Words() (io.Reader, error) { return gzip.NewReader(strings.NewReader(words)) }

// Access returns the access log, in the combined format.
func Access() (io.Reader, error) { return gzip.NewReader(strings.NewReader(access)) }
