package keys

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterluck/clusterluck/internal/textfile"
)

// delimiters are the CSV delimiters that are detected.
const delimiters = ",;\t|"

// space as a delimiter stands for any run of spaces and tabs.
const space = ' '

// delimiterNames has the suffix of the format csv-NAME for each delimiter.
var delimiterNames = map[byte]string{',': "comma", ';': "semicolon", '\t': "tab", '|': "bar"}

// decoration matches the rule below the header of a psql or Markdown table, and
// psql's row count.
var decoration = regexp.MustCompile(`^[-: ]*([+|][-: ]*)+$|^\(\d+ rows?\)$`)

// fence matches the first or the last line of a code block in Markdown.
var fence = regexp.MustCompile("^\\s*(```+|~~~+)\\s*\\w*\\s*$")

// A row is the state of splitting one CSV record, line by line. Unlike
// encoding/csv, it can recover from a stray quote without losing later lines.
type row struct {
	delimiter byte
	fields    []string
	open      bool            // a quoted field continues on the next line
	quoted    strings.Builder // that field so far
}

// add splits the next line of the record. A quote is literal unless it encloses
// a whole field. add reports false if a field from an earlier line turns out not
// to be enclosed.
func (r *row) add(line string) bool {
	if r.delimiter == space {
		r.fields = splitSpace(line)
		return true
	}
	for more := true; more; {
		continued := r.open
		if body, ok := strings.CutPrefix(strings.TrimLeft(line, " "), `"`); ok || continued {
			if continued {
				body = line
				r.quoted.WriteByte('\n')
			} else {
				r.quoted.Reset()
			}
			rest, closed := r.unquote(body)
			if r.open = !closed; r.open {
				return true
			}
			if rest = strings.TrimLeft(rest, " "); rest == "" || rest[0] == r.delimiter {
				r.fields = append(r.fields, r.quoted.String())
				line, more = rest[min(1, len(rest)):], rest != ""
				continue
			}
			if continued {
				return false
			}
		}
		var field string
		field, line, more = strings.Cut(line, string(r.delimiter))
		r.fields = append(r.fields, field)
	}
	return true
}

// splitSpace splits a line at white space that is not enclosed in double quotes.
func splitSpace(line string) (fields []string) {
	for {
		if line = strings.TrimLeft(line, " \t"); line == "" {
			return fields
		}
		field, rest, ok := cutQuoted(line)
		if !ok {
			end := strings.IndexAny(line, " \t")
			if end < 0 {
				end = len(line)
			}
			field, rest = line[:end], line[end:]
		}
		fields, line = append(fields, field), rest
	}
}

// unquote appends s up to its closing quote to the quoted field.
func (r *row) unquote(s string) (rest string, closed bool) {
	for {
		text, rest, found := strings.Cut(s, `"`)
		r.quoted.WriteString(text)
		if !found || !strings.HasPrefix(rest, `"`) {
			return rest, found
		}
		r.quoted.WriteByte('"')
		s = rest[1:]
	}
}

// split returns the complete fields of one line.
func split(line string, delimiter byte) []string {
	r := row{delimiter: delimiter}
	r.add(line)
	return r.fields
}

// A csvReader reads records that may span lines.
type csvReader struct {
	*reading
	delimiter byte
	key, at   int      // columns from 0; at < 0: no time
	count     int      // likewise
	header    []string // nil if the columns are numbered
	trim      bool     // the header is padded with spaces, so the values are too
	noSpan    int64    // no record that starts before this line spans lines
}

// eachCSV calls yield for every record of a CSV text.
func (r *reading) eachCSV(ctx context.Context, f Format, yield func(Record) error) error {
	c := &csvReader{reading: r, delimiter: f.delimiter, at: -1, count: -1}
	if err := c.start(f); err != nil {
		return err
	}
	c.learnNumbers()

	var previous []string // the last record
	for gap := false; ctx.Err() == nil; {
		first, ok := r.lines.peek(0)
		if !ok {
			return r.lines.err
		}
		fields, used, why := c.next(first)
		if why == nil {
			var err error
			if why, err = c.notData(first, fields, previous, gap); err != nil {
				return err
			}
		}
		var record Record
		if why == nil {
			if previous == nil && c.count < 0 {
				c.checkColumns(c.header, fields, c.key)
			}
			record, why = c.record(first.n, fields)
			previous = fields
		}
		gap = why != nil
		if why != nil {
			if err := r.reject(first, why); err != nil {
				return err
			}
			r.lines.drop(used)
			continue
		}
		c.checkNarrow(first, fields)
		if err := yield(record); err != nil {
			return err
		}
		r.lines.drop(used)
	}
	return ctx.Err()
}

// start consumes the lines above the first record, and selects the delimiter and the columns.
func (c *csvReader) start(f Format) error {
	if first, ok := c.lines.peek(0); ok { // Excel's declaration of the delimiter
		if d, ok := sepLine(string(first.text)); ok {
			c.delimiter = cmp.Or(c.delimiter, d)
			c.lines.drop(1)
		}
	}
	if f.numbered() {
		c.startNumbered(f)
		return nil
	}
	return c.startNamed(f)
}

// learnNumbers shows the first rows to the parsers of numbers, so that the first value need not
// decide how 1.234 is read.
func (c *csvReader) learnNumbers() {
	if c.count < 0 && c.times.unit == 0 {
		return
	}
	for _, line := range c.lines.sample() {
		fields := split(line, c.delimiter)
		if c.at >= 0 && c.at < len(fields) {
			c.times.style.learn(strings.TrimSpace(fields[c.at]))
		}
		if c.count >= 0 && c.count < len(fields) {
			c.counts.style.learn(strings.TrimSpace(fields[c.count]))
		}
	}
}

// notData returns the reason to skip a row that is blank, a rule, a fence, a comment or a header, and
// nil for any other row. Its error is that of [csvReader.nextTable].
func (c *csvReader) notData(l line, fields, previous []string, gap bool) (*lineError, error) {
	switch {
	case c.delimiter == '|' && bytes.ContainsAny(l.text, "-(") && decoration.Match(l.text):
		return skip("table rule or row count"), nil
	case c.delimiter == space && l.text[0] == '#':
		return skip(reasonComment), nil
	case len(bytes.TrimSpace(l.text)) == 0:
		return skip("empty row"), nil
	case len(fields) == 1 && fence.Match(l.text):
		return skip("Markdown fence"), nil
	case c.header == nil:
		return nil, nil
	case l.startsFile && slices.Equal(fields, c.header): // even if it has only one column
		return skip("repeated header"), nil
	}
	header, err := c.nextTable(l.n, fields, previous, gap)
	if err != nil || !header {
		return nil, err
	}
	return skip("header of another table"), nil
}

// checkNarrow warns if a line below a header of several columns has no delimiter.
func (c *csvReader) checkNarrow(l line, fields []string) {
	if len(c.header) > 1 && len(fields) == 1 && bytes.IndexByte(l.text, c.delimiter) < 0 {
		c.warnOnce("narrow", "line %d has 1 field, but the header has %d; using it as a key", l.n, len(c.header))
	}
}

// nextTable reports whether a row is a header with other columns, and if so switches the reader
// to them. Gap reports that the line above the row was skipped.
//
// Below the header "time,key,size", whose second column holds the key, the results are:
//
//	row             with a gap  without  reason
//	key,size,zone   true        true     it shares two names with the header
//	key,zone        true        false    it shares only one
//	zone,size,time  an error    false    it neither begins like the header nor has the key's column
//	host,zone       false       false    it shares no name
//	key,size,17     false       false    a number or a time is not a name
//	time,key,size   false       false    its columns are the same
func (c *csvReader) nextTable(line int64, fields, previous []string, gap bool) (bool, error) {
	if !c.mayBeHeader(fields, gap) {
		return false, nil
	}

	shared := matching(c.header, func(name string) bool {
		name = strings.TrimSpace(name)
		return name != "" && column(fields, name) >= 0
	})
	needed := 2
	if gap {
		needed = 1 // the gap is evidence too
	}
	if shared >= needed {
		return true, c.switchTable(line, fields)
	}

	// A full row of words after a gap is suspicious if the previous row had a number or a time.
	if gap && slices.ContainsFunc(previous, isValue) && !slices.Contains(fields, "") {
		c.warnOnce("header", "line %d may be the header of another table but is read as data; keep one table per file", line)
	}
	return false, nil
}

// mayBeHeader reports whether a row has the form of another table's header. It runs for every row,
// so the cheap tests come first.
func (c *csvReader) mayBeHeader(fields []string, gap bool) bool {
	if len(fields) < 2 {
		return false
	}
	hinted := gap || fields[0] == c.header[0] || slices.Contains(fields, c.header[c.key])
	return hinted && !slices.Equal(fields, c.header) && !slices.ContainsFunc(fields, isValue)
}

// switchTable makes header the current one, and finds the selected columns in it.
func (c *csvReader) switchTable(line int64, header []string) error {
	key := strings.TrimSpace(c.header[c.key])
	find := func(i int) (int, error) {
		name := strings.TrimSpace(c.header[i])
		if i = column(header, name); i < 0 {
			return i, &InputError{Source: c.name, Line: line, Err: fmt.Errorf(
				"a second table starts here, with the header %s and no column %s; keep one table per file", excerpts(header), textfile.Excerpt(name))}
		}
		return i, nil
	}

	// find takes the names from the old header, so that is replaced last.
	var err error
	c.key, err = find(c.key)
	if err == nil && c.at >= 0 {
		c.at, err = find(c.at)
	}
	if err == nil && c.count >= 0 {
		c.count, err = find(c.count)
	}
	c.header = header

	c.warnOnce("table", "another table starts on line %d; reading its column %s too", line, textfile.Excerpt(key))
	return err
}

// sepLine returns the delimiter that a line such as sep=; declares.
func sepLine(line string) (byte, bool) {
	d, ok := strings.CutPrefix(strings.ToLower(strings.Trim(line, `"`)), "sep=")
	if !ok || len(d) != 1 || d[0] >= 0x80 {
		return 0, false
	}
	return d[0], true
}

// candidates returns the delimiters to try.
func (c *csvReader) candidates() []byte {
	if c.delimiter != 0 {
		return []byte{c.delimiter}
	}
	return []byte(delimiters)
}

// startNamed finds the header: the first line that has the key's column among
// others or, failing that, alone.
func (c *csvReader) startNamed(f Format) error {
	sample := c.lines.sample()
	if len(sample) == 0 {
		return nil // no keys, which the caller reports
	}
	best, line, candidates := 0, 0, c.candidates()
	for i := 0; best < 2; i++ {
		l, ok := c.lines.peek(i)
		if !ok || i == sampleLines {
			break
		}
		for _, d := range candidates {
			fields := split(string(l.text), d)
			if d == space { // a header is often a comment
				fields = split(strings.TrimLeft(string(l.text), "#"), d)
			}
			// A lone name is a title only if a wider header follows closely.
			if rank := min(len(fields), 2); l.why == nil && column(fields, f.key) >= 0 && rank > best && (best == 0 || i <= line+3) {
				best, line, c.delimiter, c.header = rank, i, d, fields
			}
		}
	}
	if c.header == nil {
		d, width, _ := guessDelimiter(sample, candidates)
		line = max(slices.IndexFunc(sample, func(s string) bool { return len(split(s, d)) == width }), 0)
		return c.noColumn(f.key, split(sample[line], d), c.lines.find(sample[line]))
	}
	c.skipTitle(line)
	header, _ := c.lines.peek(0)
	c.key = column(c.header, f.key)
	if f.time != "" {
		name := c.times.selectColumn(c.header)
		if c.at = column(c.header, name); c.at < 0 {
			return c.noColumn(name, c.header, header.n)
		}
	}
	if f.count != "" {
		if c.count = column(c.header, f.count); c.count < 0 {
			return c.noColumn(f.count, c.header, header.n)
		}
	}
	if name := c.header[c.key]; slices.Contains(c.header[c.key+1:], name) {
		c.warn("the header has several columns named %s; using the first; --format csv:N selects one by number", textfile.Excerpt(name))
	}
	c.trim = c.header[c.key] != f.key && strings.TrimSpace(c.header[c.key]) != c.header[c.key]
	_, used, _ := c.next(header)
	c.lines.drop(used)
	return nil
}

// column returns the index of a name in a header, or -1. Case, surrounding
// spaces and a leading "#" matter only if they distinguish columns.
func column(header []string, name string) int {
	if i := slices.Index(header, name); i >= 0 {
		return i
	}
	return slices.IndexFunc(header, func(s string) bool { return strings.EqualFold(strings.TrimPrefix(strings.TrimSpace(s), "#"), name) })
}

func (c *csvReader) noColumn(name string, header []string, line int64) error {
	return &InputError{Source: c.name, Line: line, Err: fmt.Errorf(
		"no column %s; the header has %s; use one of these, or a column number if the file has no header", textfile.Excerpt(name), excerpts(header))}
}

// startNumbered chooses the delimiter of a file without a header.
func (c *csvReader) startNumbered(f Format) {
	n, _ := strconv.Atoi(f.key) // checked by ParseFormat
	c.key = n - 1
	if n, err := strconv.Atoi(f.time); err == nil {
		c.at = n - 1
	}
	if n, err := strconv.Atoi(f.count); err == nil {
		c.count = n - 1
	}
	sample := c.lines.sample()
	d, width, rival := guessDelimiter(sample, c.candidates())
	if d == '|' && n == 1 && c.delimiter == 0 { // it may be one column of keys such as auth0|123
		d, width, rival = ',', 1, d
	}
	if rival != 0 {
		c.warn("the delimiter may be a %s or a %s; using the %[1]s; choose with --format csv-%[1]s:%[3]d or csv-%[2]s:%[3]d",
			delimiterNames[d], delimiterNames[rival], n)
	} else if d != ',' && c.delimiter == 0 {
		c.warn("splitting at each %s; --format csv-comma:%d splits at commas", delimiterNames[d], n)
	}
	c.delimiter = d
	for i, line := range sample {
		fields := split(line, d)
		if len(fields) == 1 && width > 1 || len(fields) > 2 && strings.Join(fields[1:], "") == "" || d == space && line[0] == '#' {
			continue // a title
		}
		if first, _ := c.lines.peek(0); i > 0 && (len(split(sample[0], d)) == 1 || c.count >= 0) {
			c.skipTitle(int(c.lines.find(line) - first.n))
		}
		if c.key < len(fields) && hasHeader(table(sample[i:], d, len(fields))) {
			name, _, _ := strings.Cut(f.String(), ":")
			c.warn("line %d looks like a header but is read as data; select the column by name, as in --format %q",
				c.lines.find(line), name+":"+clip(fields[c.key]))
		}
		break
	}
}

// guessDelimiter returns the candidate that splits the most lines into the same
// number of fields, that number, and a candidate that fits equally well or 0.
// Without a fit for most lines, it returns the first candidate and a width of 1.
func guessDelimiter(lines []string, candidates []byte) (delimiter byte, width int, rival byte) {
	delimiter, width = candidates[0], 1
	best := 0
	for _, d := range candidates {
		counts := make(map[int]int)
		modal, several := 0, 0
		for _, line := range lines {
			if n := len(split(line, d)); n > 1 {
				several++
				if counts[n]++; counts[n] > counts[modal] {
					modal = n
				}
			}
		}
		switch n := counts[modal]; {
		case 2*several <= len(lines), n < best:
		case n > best:
			delimiter, width, rival, best = d, modal, 0, n
		case d == '\t', d == ';' && modal > width: // values contain commas more often than these
			delimiter, width, rival = d, modal, delimiter
		default:
			rival = d
		}
	}
	return delimiter, width, rival
}

// skipTitle skips the next n lines, which precede the table.
func (c *csvReader) skipTitle(n int) {
	for range n {
		line, _ := c.lines.peek(0)
		c.skips.add(line.n, cmp.Or(line.why, skip("line before the table")), line.text)
		c.lines.drop(1)
	}
}

// next returns the fields of the record that starts with first, and the number
// of its lines. A quote that never closes affects only its own line.
func (c *csvReader) next(first line) (fields []string, used int, why *lineError) {
	if first.why != nil {
		return nil, 1, first.why
	}
	if c.delimiter == space && c.header == nil {
		return c.awkFields(first), 1, nil
	}
	r := row{delimiter: c.delimiter}
	r.add(string(first.text))
	complete, size, rows := len(r.fields), len(first.text), 0
	for used = 1; r.open; used++ {
		l, ok := c.lines.peek(used)
		size += len(l.text) + 1
		if !ok || first.n < c.noSpan || l.why != nil && l.why != emptyLine || size > LineMax || !r.add(string(l.text)) {
			c.noSpan = max(c.noSpan, first.n+int64(used)) // scanning these lines again would take quadratic time
			if max(c.key, c.at, c.count) >= complete {
				return nil, 1, skip("unterminated quote")
			}
			return r.fields[:complete], 1, nil
		}
		if complete > 0 && bytes.Count(l.text, []byte{c.delimiter}) >= complete {
			rows++
		}
	}
	if rows > 0 && rows == used-1 {
		c.warnOnce("span", "lines %d to %d are one quoted record but look like separate rows; check for a stray quote", first.n, first.n+int64(rows))
	}
	return r.fields, used, nil
}

// splitAwk splits a line at all spaces and tabs, even inside quotes, because users take
// field numbers from awk.
func splitAwk(line string) []string {
	return strings.FieldsFunc(line, func(r rune) bool { return r == ' ' || r == '\t' })
}

// awkFields returns the numbered fields of a line. A selected field that is quoted as a
// whole loses its quotes.
func (c *csvReader) awkFields(l line) []string {
	fields := splitAwk(string(l.text))
	for _, i := range []int{c.key, c.at, c.count} {
		if i < 0 || i >= len(fields) || l.text[0] == '#' {
			continue
		}
		if text, rest, ok := cutQuoted(fields[i]); ok && rest == "" {
			c.warnOnce("unquoted", "removing the quotes around field %d, first on line %d", i+1, l.n)
			fields[i] = text
		} else if strings.HasPrefix(fields[i], `"`) || strings.HasSuffix(fields[i], `"`) {
			c.warnOnce("quote", "field %d on line %d is %s, a part of a quoted string, because fields are numbered as in awk; --format regex:PATTERN selects a whole string",
				i+1, l.n, textfile.Excerpt(fields[i]))
		}
	}
	return fields
}

func (c *csvReader) record(line int64, fields []string) (Record, *lineError) {
	blank := func(fields []string) bool {
		return !slices.ContainsFunc(fields, func(s string) bool { return strings.TrimSpace(s) != "" })
	}
	switch {
	case (len(fields) > 1 || c.count >= 0) && blank(fields):
		return Record{}, skip("empty row")
	case len(fields) > 1 && slices.Equal(fields, c.header):
		return Record{}, skip("repeated header")
	case c.key >= len(fields):
		return Record{}, skipf("too few columns", "got %d, but the key is in column %d", len(fields), c.key+1)
	case c.at >= len(fields):
		return Record{}, skipf("too few columns", "got %d, but the time is in column %d", len(fields), c.at+1)
	case c.header != nil && !blank(fields[min(len(c.header), len(fields)):]):
		c.warnOnce("wide", "line %d has %d fields, but the header has %d; check for an unquoted delimiter", line, len(fields), len(c.header))
	}
	key := fields[c.key]
	if trimmed := strings.TrimSpace(key); c.trim {
		key = trimmed
	} else if trimmed != key {
		c.warnOnce("space", "the key on line %d starts or ends with a space, which counts as part of it", line)
	}
	if key == "" {
		return Record{}, skip("empty key")
	}
	r := Record{Key: []byte(key), Line: line}
	var why *lineError
	if c.at >= 0 {
		r.Time, why = c.times.parse(strings.TrimSpace(fields[c.at]))
	}
	if c.count >= 0 && why == nil {
		r.Count, why = c.countOf(fields)
	}
	return r, why
}

// countOf returns the count of a row.
func (c *csvReader) countOf(fields []string) (int, *lineError) {
	if c.count >= len(fields) {
		return 0, skipf(reasonCount, "it is in column %d, but the line has only %d", c.count+1, len(fields))
	}
	n, why := c.counts.parse(fields[c.count])
	if why != nil && c.header == nil && c.counts.total == 0 && !slices.ContainsFunc(fields, isValue) {
		why.detail += "; if this line is a header, select the columns by name"
	}
	return n, why
}
