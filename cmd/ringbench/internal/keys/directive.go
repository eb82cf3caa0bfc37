package keys

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/clusterluck/clusterluck/internal/textfile"
)

const reasonComment = "comment or directive"

// directivePattern matches the start of the line that names the columns of a W3C
// extended log (IIS, CloudFront) or a Zeek log.
var directivePattern = regexp.MustCompile(`(?i)^"?# ?fields(:\s*|"?[\t;,])`)

// directiveColumns has the usual columns for each field of an access log, in order
// of preference.
var directiveColumns = map[string][]string{
	"path":  {"cs-uri-stem", "cs-uri-path", "cs-uri", "cs-url", "uri", "url", "path"},
	"host":  {"c-ip", "id.orig_h", "client-ip"},
	"user":  {"cs-username", "username"},
	"agent": {"cs(User-Agent)", "user_agent"},
	"time":  {"time", "ts", "date-time", "timestamp", "date"},
}

func isDirective(line string) bool { return directivePattern.MatchString(line) }

// directiveNames returns the column names in the first #Fields line among lines, or nil.
func directiveNames(lines []string) []string {
	for _, line := range lines {
		if start := directivePattern.FindString(line); start != "" {
			return strings.FieldsFunc(line[len(start):], func(r rune) bool { return strings.ContainsRune(`,;"`, r) || unicode.IsSpace(r) })
		}
	}
	return nil
}

// firstColumn returns the index of the first of the names that is in header, or -1.
func firstColumn(header, names []string) int {
	for _, name := range names {
		if i := column(header, name); i >= 0 {
			return i
		}
	}
	return -1
}

// A directiveLog reads a log with a #Fields line. A server writes that line again
// when it restarts, possibly with other columns.
type directiveLog struct {
	format Format
	times  *timeParser
	counts *countParser
	names  []string

	key, query, date, at, count int // columns from 0, or -1
}

// directiveRecords returns the parser of a log whose first #Fields line has names.
func (r *reading) directiveRecords(f Format, names []string) (parser, error) {
	r.times.style.decimal = '.' // a log is written by a program
	d := &directiveLog{format: f, times: &r.times, counts: &r.counts}
	d.declare(names)

	var missing string
	switch {
	case d.key < 0:
		missing = f.key
	case f.time != "" && d.at < 0:
		missing = f.time
	case f.count != "" && d.count < 0:
		missing = f.count
	default:
		sample := r.lines.sample()
		if i := slices.IndexFunc(sample, func(s string) bool { return !strings.HasPrefix(s, "#") }); i >= 0 && f.count == "" {
			r.checkColumns(names, splitSpace(sample[i]), d.key)
		}
		r.how = fmt.Sprintf("column %s of a log with a #Fields line", textfile.Excerpt(names[d.key]))
		return d.parse, nil
	}
	return nil, &InputError{Source: r.name, Err: fmt.Errorf("no column %s; the #Fields line has %s; select one with --format fields:NAME",
		textfile.Excerpt(missing), excerpts(names))}
}

// declare finds the columns among new names.
func (d *directiveLog) declare(names []string) {
	find := func(name string) int {
		if n, err := strconv.Atoi(name); err == nil && n <= len(names) {
			return n - 1
		}
		return column(names, name)
	}
	f := d.format
	d.names, d.key, d.query, d.date, d.at = names, find(f.key), -1, -1, firstColumn(names, directiveColumns["time"])
	if f.kind == kindCombined && f.key == "uri" {
		d.key, d.query = firstColumn(names, directiveColumns["path"]), column(names, "cs-uri-query")
	} else if f.kind == kindCombined {
		d.key = firstColumn(names, directiveColumns[f.key])
	}
	if f.time != "" {
		d.at = find(d.times.selectColumn(names))
	}
	if f.count != "" {
		d.count = find(f.count)
	}
	if date, clock := column(names, "date"), column(names, "time"); date >= 0 && clock >= 0 && (d.at == date || d.at == clock) {
		d.date, d.at = date, clock
	}
}

func (d *directiveLog) parse(dst []Record, text []byte) ([]Record, *lineError) {
	line := string(text)
	if strings.HasPrefix(strings.TrimPrefix(line, `"`), "#") {
		if names := directiveNames([]string{line}); names != nil {
			d.declare(names)
		}
		return dst, skip(reasonComment)
	}
	// The rows need not use the separator of the #Fields line.
	fields := split(line, '\t')
	for _, delimiter := range []byte{space, ',', ';'} {
		if len(fields) != len(d.names) {
			fields = split(line, delimiter)
		}
	}
	switch {
	case d.key < 0:
		return dst, skip("the latest #Fields line lacks the key's column")
	case len(fields) != len(d.names):
		return dst, skipf("wrong number of fields", "the #Fields line has %d", len(d.names))
	}
	key := fields[d.key]
	if d.query >= 0 && !slices.Contains([]string{"", "-"}, fields[d.query]) {
		key += "?" + strings.TrimPrefix(fields[d.query], "?")
	}
	if d.format.kind == kindCombined {
		key = logKey(d.format.key, key)
	}
	if key == "" || key == "-" {
		return dst, skip("empty key")
	}
	record := Record{Key: []byte(key)}
	if d.at >= 0 {
		stamp := fields[d.at]
		if d.date >= 0 {
			stamp = fields[d.date] + " " + stamp
		}
		var why *lineError
		if record.Time, why = d.times.parse(stamp); why != nil && d.format.time != "" {
			return dst, why
		}
	}

	var why *lineError
	switch {
	case d.format.count == "":
	case d.count < 0:
		why = skipf(reasonCount, "the latest #Fields line lacks its column")
	default:
		record.Count, why = d.counts.parse(fields[d.count])
	}
	return append(dst, record), why
}
