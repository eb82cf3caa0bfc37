package keys

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"

	"github.com/clusterluck/clusterluck/internal/textfile"
)

// maxRequests limits the sum of a trace's counts, so that every load is exact as a float64.
const maxRequests = min(1<<53-1, math.MaxInt/2)

const (
	// reasonCount ends the reading. Skipping the line could drop most of the load.
	reasonCount = "invalid count"

	reasonZero = "count of 0"
)

// totalPattern matches the label of a row that adds up a table.
var totalPattern = regexp.MustCompile(`(?i)^(grand )?(totals?|sum):?$`)

// WithCount returns the format with the JSON field, column or group that holds the number of
// requests for which a record stands. If field is "", each record is one request.
//
// The error is a [SpecError].
func (f Format) WithCount(field string) (Format, error) {
	if field == "" {
		return f, nil
	}

	err := f.checkField("count", field)
	switch {
	case errors.Is(err, errNoFields):
		err = errors.New("only json, csv, fields and regex take a count field; add --format json:.FIELD or csv:COLUMN")
	case err == nil && (field == f.key || field == f.time):
		err = errors.New("the count needs a field of its own")
	}
	if err != nil {
		return Format{}, &SpecError{What: "count field", Spec: field, Err: err}
	}
	f.count = field
	return f, nil
}

// A countParser reads the counts of one column or field.
type countParser struct {
	style numberStyle
	total int
}

// parse returns the count of a record, which is positive unless the line has an error.
func (p *countParser) parse(s string) (int, *lineError) {
	s = strings.TrimSpace(s)
	f, ok := p.style.float(s)
	switch {
	case s == "":
		return 0, skipf(reasonCount, "the field is empty; write 0 for a key without requests")
	case !ok || f != math.Trunc(f):
		return 0, skipf(reasonCount, "got %s, want a whole number that is not negative%s", textfile.Excerpt(s), p.styleHint(s))
	case f > float64(maxRequests-p.total):
		return 0, skipf(reasonCount, "with %s, the sum of the counts exceeds the limit of %d", textfile.Excerpt(s), maxRequests)
	case f == 0:
		return 0, skip(reasonZero)
	}
	p.total += int(f)
	return int(f), nil
}

// styleHint explains why a value is invalid although it would be a count in another column.
func (p *countParser) styleHint(s string) string {
	alone := numberStyle{whole: true}
	if f, ok := alone.float(s); !ok || f != math.Trunc(f) {
		return ""
	}
	return fmt.Sprintf("; the other counts use %s as their decimal mark", strconv.Quote(string(p.style.decimal)))
}

// checkTotal warns if a record, whose count has been parsed, adds up the earlier ones.
func (r *reading) checkTotal(record Record) {
	if 2*record.Count == r.counts.total && totalPattern.Match(record.Key) {
		r.warnOnce("total", "line %d looks like the table's total but is read as a key; remove it", record.Line)
	}
}

// reject skips a line, or returns an error if the line must end the reading.
func (r *reading) reject(l line, why *lineError) error {
	if why.reason == reasonCount {
		return &InputError{Source: r.name, Line: l.n, Err: why}
	}
	r.skips.add(l.n, why, l.text)
	return nil
}
