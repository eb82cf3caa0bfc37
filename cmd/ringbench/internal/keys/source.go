package keys

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/ringbench/data"
	"github.com/clusterluck/clusterluck/internal/textfile"
)

// Sources lists the specs that [Parse] accepts, for messages and help.
const Sources = "file:PATH (- is stdin), words, access, uniform, seq, uuid, zipf, hotspot or accesslog"

// A Source supplies keys from a file, standard input, the bundled data or a
// generator.
type Source struct {
	spec    string
	format  Format
	path    string     // of a file; "-" is standard input
	gen     *generator // nil for text
	open    func() (io.Reader, error)
	used    Format // the format that the last Each used
	notes   []string
	summary string
}

// Parse reads a spec:
//
//	file:PATH   a text file, optionally compressed; "-" is stdin.
//	            A name with a dot or a slash in it needs no "file:".
//	words       the word list that ships
//	access      the access log that ships
//	uniform:n=,len=             random keys
//	seq:n=,prefix=              prefix0, prefix1, ...
//	uuid:n=                     random UUIDs
//	zipf:n=,s=,distinct=        popularity 1/rank^s, s > 0
//	hotspot:n=,hot=,share=,distinct=  a few keys take a share of all
//	accesslog:n=                lines of an access log
//
// The format applies to text sources, including accesslog. The error is a
// [SpecError].
func Parse(spec string, format Format) (*Source, error) {
	s := &Source{spec: spec, format: format}
	name, arg, hasArg := strings.Cut(spec, ":")
	bad := func(err error) (*Source, error) {
		return nil, &SpecError{What: "keys", Spec: spec, Err: err}
	}
	gen, err := newGenerator(name, arg)
	switch {
	case err != nil:
		return bad(err)
	case gen != nil && gen.text == nil:
		s.gen = gen
		if format.kind != kindAuto {
			return bad(fmt.Errorf("%s generates keys directly; remove the format %s", name, format))
		}
	case gen != nil:
		s.gen = gen
		s.suggest(kindCombined)
	case name == "words" || name == "access":
		if hasArg {
			return bad(fmt.Errorf("%s takes no parameters", name))
		}
		if s.open = data.Words; name == "access" {
			s.open = data.Access
			s.suggest(kindCombined)
		}
	case name == "file" && hasArg:
		s.path = arg
	case spec == "-" || strings.ContainsAny(name, "./\\") || drive(name, arg):
		s.path = spec
	default:
		return bad(fmt.Errorf("unknown source; use %s", Sources))
	}
	if s.gen == nil && s.open == nil && s.path == "" {
		return bad(errors.New("missing file name; use file:PATH, or file:- for stdin"))
	}
	return s, nil
}

// drive reports whether a spec is a Windows path, such as C:\x.log.
func drive(name, arg string) bool {
	return len(name) == 1 && arg != "" && (arg[0] == '\\' || arg[0] == '/')
}

// suggest sets the format unless the user chose one.
func (s *Source) suggest(k kind) {
	if s.format.kind == kindAuto {
		s.format = Format{kind: k, key: "path"}
	}
}

// Name returns the name of the input for messages: the file or the spec.
func (s *Source) Name() string {
	switch {
	case s.path == "-":
		return "stdin"
	case s.path != "":
		return s.path
	}
	return s.spec
}

// Path returns the path of the source's file, "-" for standard input, or "" if the
// keys are bundled or generated.
func (s *Source) Path() string { return s.path }

// File reports whether the source is a file or standard input.
func (s *Source) File() bool { return s.path != "" }

// Format returns the format that the last [Source.Each] used.
func (s *Source) Format() string { return s.used.String() }

// Summary states in one line how the last [Source.Each] read the text: the format,
// the first key and the number of skipped lines.
func (s *Source) Summary() string { return s.summary }

// Notes returns the warnings of the last [Source.Each] about ambiguous input, one
// line each.
func (s *Source) Notes() []string { return s.notes }

// Size returns the total number of steps that [Config.Progress] will report: the
// bytes of a file, or the keys or lines of a generator. It returns 0 if the total
// is unknown, as for standard input.
func (s *Source) Size() int64 {
	if s.gen != nil {
		return s.gen.n
	}
	if s.path == "" || s.path == "-" {
		return 0
	}
	info, err := os.Stat(s.path)
	if err != nil || !info.Mode().IsRegular() {
		return 0 // opening the file will report the error
	}
	return info.Size()
}

// Config holds the options for reading a source.
type Config struct {
	Seed  uint64    // for generators
	Stdin io.Reader // nil: standard input is empty
	// Limits bound the memory of [Source.Load].
	Limits Limits
	// Progress, if not nil, is called periodically with the number of steps since the
	// last call: bytes of a file, lines of a generated log, or otherwise records. It
	// may be called from another goroutine, even after reading has ended.
	Progress func(n int64)
}

// stepRecords is the number of records between calls of Progress.
const stepRecords = 1 << 10

// counted wraps yield to report its records to Progress. Calling rest reports the
// remainder.
func (c Config) counted(yield func(Record) error) (counting func(Record) error, rest func()) {
	n := int64(0)
	counting = func(r Record) error {
		if n++; n == stepRecords {
			c.Progress(n)
			n = 0
		}
		return yield(r)
	}
	return counting, func() { c.Progress(n) }
}

// A stepReader reports the number of bytes or lines that pass through it.
type stepReader struct {
	io.Reader
	lines bool
	step  func(n int64)
}

// Read reads from the underlying reader and reports the progress.
func (s *stepReader) Read(p []byte) (int, error) {
	n, err := s.Reader.Read(p)
	if s.lines {
		s.step(int64(bytes.Count(p[:n], []byte("\n"))))
	} else {
		s.step(int64(n))
	}
	return n, err
}

// Each calls yield for every record, in input order, and returns the skipped lines.
// It stops when yield returns an error or ctx is done.
//
// The error wraps fs.ErrNotExist for a missing file and [ErrNoKeys] if no line
// held a key; it is an [InputError] for anything wrong with the input.
func (s *Source) Each(ctx context.Context, c Config, yield func(Record) error) (Skips, error) {
	if c.Progress != nil && (s.Size() == 0 || !s.bySteps()) {
		var rest func()
		yield, rest = c.counted(yield)
		defer rest()
	}
	if s.gen != nil && s.gen.text == nil {
		err := s.gen.each(ctx, c.Seed, yield)
		return Skips{Lines: s.gen.n}, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	text, closeText, err := s.text(c)
	if err != nil {
		return Skips{}, err
	}
	defer closeText()
	return s.read(ctx, newCtxReader(ctx, text), yield)
}

// Text reports whether the source is built-in text that [Source.WriteText] can copy
// verbatim: bundled data or a generated access log.
func (s *Source) Text() bool { return s.open != nil || (s.gen != nil && s.gen.text != nil) }

// WriteText copies the decompressed text of the source to w.
func (s *Source) WriteText(ctx context.Context, c Config, w io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	text, closeText, err := s.text(c)
	if err != nil {
		return err
	}
	defer closeText()
	_, err = io.Copy(w, newCtxReader(ctx, text))
	return err
}

// bySteps reports whether progress is measured on the raw text instead of in
// records.
func (s *Source) bySteps() bool { return s.gen == nil || s.gen.text != nil }

// text opens the source's text. If its size is known, reads report progress.
func (s *Source) text(c Config) (io.Reader, func(), error) {
	r, closeText, err := s.openText(c)
	if err == nil && c.Progress != nil && s.Size() > 0 {
		r = &stepReader{Reader: r, lines: s.gen != nil, step: c.Progress}
	}
	return r, closeText, err
}

func (s *Source) openText(c Config) (io.Reader, func(), error) {
	none := func() {}
	switch {
	case s.gen != nil:
		r, w := io.Pipe()
		go func() { w.CloseWithError(s.gen.text(w, c.Seed)) }()
		return r, func() { r.Close() }, nil
	case s.open != nil:
		r, err := s.open()
		return r, none, err
	case s.path == "-":
		if c.Stdin == nil {
			return strings.NewReader(""), none, nil
		}
		return c.Stdin, none, nil
	}
	f, err := textfile.Open(s.path)
	if err != nil {
		return nil, nil, err
	}
	return f, func() { f.Close() }, nil
}
