package keys

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Formats lists the formats that [ParseFormat] accepts, for messages and help.
const Formats = "auto, lines, combined[:path|uri|host|user|agent], json:.FIELD[.FIELD], csv:COLUMN, fields:COLUMN, regex:PATTERN, redis"

// A Format locates the key, and the time if there is one, in the lines of a
// text. The zero Format detects access logs and Redis MONITOR output, and reads
// any other text as lines.
type Format struct {
	kind      kind
	key       string // the combined field, the JSON path, the column or the regular expression
	time      string // the JSON path, the column or the group
	suffix    string // of the time field, without its colon; see timeSuffix
	count     string // like time; "" if each record is one request
	delimiter byte   // of CSV, or space; 0 to detect it
}

type kind uint8

const (
	kindAuto kind = iota
	kindLines
	kindCombined
	kindJSON
	kindCSV
	kindRedis
	kindRegexp
)

// ParseFormat reads a format. TimeField names the JSON field, column or
// group that holds the time of a record; "" means none. A combined log always
// has times, plain lines never do.
//
// The error is a [SpecError].
func ParseFormat(format, timeField string) (Format, error) {
	bad := func(text string, args ...any) (Format, error) {
		return Format{}, &SpecError{What: "format", Spec: format, Err: fmt.Errorf(text, args...)}
	}
	name, arg, _ := strings.Cut(format, ":")
	f := Format{key: arg, time: timeField}
	if name == "tsv" {
		name = "csv-tab"
	}
	if name == "fields" {
		f.delimiter = space
	}
	for d, suffix := range delimiterNames {
		if name == "csv-"+suffix {
			name, f.delimiter = "csv", d
		}
	}
	switch name {
	case "", "auto", "lines", "redis":
		if arg != "" {
			return bad("%s takes no field; use %s", name, Formats)
		}
		f.kind = map[string]kind{"lines": kindLines, "redis": kindRedis}[name]
	case "combined":
		f.kind = kindCombined
		if arg == "" {
			f.key = "path"
		}
		if !combinedField(f.key) {
			return bad("no field %q in a combined log; use path, uri, host, user or agent", arg)
		}
	case "json":
		f.kind = kindJSON
		if err := checkPath(arg); err != nil {
			return bad("%w", err)
		}
	case "regex":
		f.kind = kindRegexp
		if arg == "" {
			return bad(`missing pattern; its first group is the key, as in regex:'key=(\S+)'`)
		}
		if _, err := regexp.Compile(arg); err != nil {
			return bad("%w", err)
		}
	case "csv", "fields":
		f.kind = kindCSV
		if arg == "" {
			return bad("missing column; use %s:NAME for a file with a header line, or %[1]s:1 for the first column", name)
		}
		if n, err := strconv.Atoi(arg); err == nil && n < 1 {
			return bad("column numbers start at 1")
		}
	default:
		return bad("unknown format; use %s", Formats)
	}
	return f.withTime()
}

// withTime checks that the time field is valid for this kind of format.
func (f Format) withTime() (Format, error) {
	if f.time == "" {
		return f, nil
	}
	bad := func(err error) (Format, error) {
		return Format{}, &SpecError{What: "time field", Spec: f.time, Err: err}
	}
	if name, suffix, ok := strings.CutLast(f.time, ":"); ok && name != "" && timeSuffix(suffix) {
		// A name such as .:s is valid only as a whole, so it has no unit.
		whole := timeUnits[suffix] != 0 && f.checkField("time", name) != nil && f.checkField("time", f.time) == nil
		if !whole {
			f.time, f.suffix = name, suffix
		}
	}

	err := f.checkField("time", f.time)
	if errors.Is(err, errNoFields) {
		err = errors.New("only json, csv, fields and regex take a time field; add --format json:.FIELD or csv:COLUMN, or omit it for a log, whose times are detected")
	}
	if err != nil {
		return bad(err)
	}
	return f, nil
}

// errNoFields reports a format in which no field can be selected.
var errNoFields = errors.New("format has no fields")

// checkField checks the name of the field that holds a record's time or count.
func (f Format) checkField(role, field string) error {
	switch f.kind {
	case kindJSON:
		return checkPath(field)
	case kindCSV:
		n, err := strconv.Atoi(field)
		if (err == nil) != f.numbered() {
			return fmt.Errorf("specify the key and %s columns both by name or both by number", role)
		}
		if err == nil && n < 1 {
			return errors.New("column numbers start at 1")
		}
	case kindRegexp:
		if regexp.MustCompile(f.key).SubexpIndex(field) < 0 {
			return fmt.Errorf("the pattern has no group (?P<%s>...)", field)
		}
	default:
		return errNoFields
	}
	return nil
}

// numbered reports whether a CSV column is given by number, which means that
// there is no header line.
func (f Format) numbered() bool {
	_, err := strconv.Atoi(f.key)
	return err == nil
}

// String returns the format as [ParseFormat] reads it.
func (f Format) String() string {
	switch f.kind {
	case kindCombined:
		return "combined:" + f.key
	case kindJSON:
		return "json:" + f.key
	case kindRegexp:
		return "regex:" + f.key
	case kindCSV:
		if f.delimiter == space {
			return "fields:" + f.key
		}
		if f.delimiter != 0 {
			return "csv-" + delimiterNames[f.delimiter] + ":" + f.key
		}
		return "csv:" + f.key
	case kindRedis:
		return "redis"
	case kindLines:
		return "lines"
	default:
		return "auto"
	}
}

// describe states in words which part of the input f takes as keys.
func (f Format) describe() string {
	switch {
	case f.kind == kindCombined:
		return "the " + f.key + " field of an access log"
	case f.kind == kindCSV && f.delimiter == space:
		return "fields separated by white space"
	}
	return map[kind]string{
		kindLines: "whole lines", kindJSON: "JSON Lines", kindCSV: "CSV", kindRedis: "Redis MONITOR output", kindRegexp: "matches of a pattern",
	}[f.kind]
}

// checkPath validates a JSON path such as ".a.b".
func checkPath(s string) error {
	if !strings.HasPrefix(s, ".") {
		return errors.New("a field must start with a dot, as in json:.user.id")
	}
	if slices.Contains(strings.Split(s[1:], "."), "") {
		return errors.New("empty field name; use a path such as .user.id")
	}
	return nil
}

// A Record is one key of the input, and stands for Count consecutive requests. Its Key is valid until the next record.
type Record struct {
	Key  []byte
	Line int64     // first line of the record, from 1; the sequence number of a generated key
	Time time.Time // zero if the input has no times

	Count int // positive; 1 if the input has no counts
}
