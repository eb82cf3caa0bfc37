package keys

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterluck/clusterluck/internal/textfile"
)

// recordPattern matches lines that have several fields without being CSV or
// JSON: logfmt, and fields separated by spaces with a time, an address, a count,
// an HTTP method or a log level among the first. It also matches a word with a
// count, numbered redis-cli replies, the output of memcached -vv and of md5sum, a word
// followed by a path or a key with colons, and numbers separated by "::".
var recordPattern = regexp.MustCompile(`^[\w.]+=("[^"]*"|\S*) +[\w.]+=|\d\d:\d\d:\d\d\S* +\S+ |^\[?\d{4}[-/]\d\d[-/]\d\d\S* +\S|` +
	`^\d+(\.\d+){3}\S* +\S|^\d{10}[\d.]* +\S|^ +\d+ \S|^(GET|POST|PUT|HEAD|DELETE|INFO|WARN|ERROR|DEBUG) +\S| HTTP/\d|` +
	`^\S+ +\d+$|^\d+ +\S+$|^ *\d+\) "|^[<>]\d+ |^[[:xdigit:]]{32,} +\S|^\S+ +\S+[/:]\S|^\d+::\d+::`)

// structurePattern matches a line that divides a file or frames a table: an INI section,
// the file name that head and tail print, a rule, and psql's row count.
var structurePattern = regexp.MustCompile(`^(\[[A-Za-z][\w. -]*\]|==> .* <==|[-=+]{3,}|\(\d+ rows?\))$`)

// These match an item of a YAML list, a line of XML, and the first two lines of a Redis command.
var (
	yamlPattern = regexp.MustCompile(`^ *- \S`)
	xmlPattern  = regexp.MustCompile(`^<[?!]?[A-Za-z].*>$`)
	respPattern = regexp.MustCompile(`^\*\d+\n\$\d+$`)
)

// operationPattern matches the operations of cache and storage traces.
var operationPattern = regexp.MustCompile(`(?i)^(get|gets|set|add|put|post|head|del|delete|read|write|insert|update|scan|hit|miss|r|w)$`)

// matching returns the number of lines that match.
func matching(lines []string, match func(string) bool) (n int) {
	for _, line := range lines {
		if match(line) {
			n++
		}
	}
	return n
}

// most reports whether more than half of the lines match.
func most(lines []string, match func(string) bool) bool { return 2*matching(lines, match) > len(lines) }

func isLog(s string) bool     { _, why := parseLog(s, true); return why == nil }
func isMonitor(s string) bool { _, _, why := parseMonitor(s); return why == nil }
func isObject(s string) bool  { _, why := parseObject([]byte(s)); return why == nil }

// isValue reports whether a field is a number or a time, and so not a column's name.
func isValue(s string) bool {
	s = strings.TrimSpace(s)
	if !strings.ContainsAny(s, "0123456789") {
		return false
	}
	_, notFloat := strconv.ParseFloat(s, 64)
	_, notInt := strconv.ParseUint(s, 0, 64) // such as 0x1f
	_, notTime := new(timeParser).date(s)
	return notFloat == nil || notInt == nil || notTime == nil
}

// recognize returns the format of a log whose key is evident, or else lines.
func recognize(sample []string) Format {
	paths := Format{kind: kindCombined, key: "path"}
	switch log, _ := findJSONLog(sample); {
	case firstColumn(directiveNames(sample), directiveColumns["path"]) >= 0, log.uri != "" && most(sample, isObject):
		return paths
	case most(sample, isObject):
	case most(sample, func(s string) bool { return s == "OK" || isMonitor(s) }) && slices.ContainsFunc(sample, isMonitor):
		return Format{kind: kindRedis}
	case most(sample, isLog), most(sample[:min(len(sample), 20)], isLog):
		return paths
	}
	return Format{kind: kindLines}
}

// detect chooses the format from the first lines. It warns if whole lines become
// the keys although they look like records.
func (r *reading) detect() Format {
	sample := r.lines.sample()
	f := recognize(sample)
	if f.kind != kindLines || len(sample) == 0 {
		return f
	}
	if what, advice := lookalike(sample); what != "" {
		r.warnOnce(notKeys, "using whole lines as keys, but this looks like %s; %s, and --format lines silences this warning", what, advice)
	}
	r.guessed = true
	return f
}

// notKeys is the kind of the warnings that whole lines may not be keys.
const notKeys = "lines"

// checkStructure warns if a line that is about to become a key looks like a title or a rule.
// Unlike records, such a line may first occur anywhere in a file.
func (r *reading) checkStructure(l line) {
	if strings.IndexByte("[=-+(", l.text[0]) >= 0 && !r.warned[notKeys] && structurePattern.Match(l.text) {
		r.warnOnce(notKeys, "using whole lines as keys, but line %d, %s, looks like the title of a section or the frame of a table; "+
			"remove such lines, and --format lines silences this warning", l.n, textfile.Excerpt(string(l.text)))
	}
}

// lookalike names the kind of records that the lines resemble, if any, and the
// format that reads them.
func lookalike(sample []string) (what, advice string) {
	for _, like := range []func([]string) (string, string){likeLogOrDocument, likeCSV, likeFields} {
		if what, advice = like(sample); what != "" {
			return what, advice
		}
	}
	return "", ""
}

// likeLogOrDocument is the part of lookalike for formats with a syntax of their own.
func likeLogOrDocument(sample []string) (what, advice string) {
	first := strings.TrimSpace(sample[0])
	switch {
	case directiveNames(sample) != nil:
		return "a log with the columns " + excerpts(directiveNames(sample)), "--format fields:NAME selects one"
	case slices.ContainsFunc(sample, func(s string) bool { return isLog(string(unwrap([]byte(s)))) }):
		return "an access log among other lines", "--format combined:path skips those"
	case most(sample, isObject):
		o, _ := parseObject([]byte(sample[slices.IndexFunc(sample, isObject)]))
		return "JSON Lines with the fields " + excerpts(slices.Sorted(maps.Keys(o.members()))), "--format json:.FIELD selects one"
	case first == "[", first == "{", strings.HasPrefix(first, `[{`), strings.HasPrefix(first, `["`):
		return "a JSON document", "convert it to one object per line with jq -c '.[]' and use --format json:.FIELD"
	case most(sample, yamlPattern.MatchString):
		return "a YAML list", "--format 'regex:- (.+)' selects its items"
	case most(sample, func(s string) bool { return xmlPattern.MatchString(strings.TrimSpace(s)) }):
		return "XML", "--format regex:PATTERN selects any part of a line"
	case len(sample) > 1 && respPattern.MatchString(sample[0]+"\n"+sample[1]):
		return "the Redis protocol, as in an append-only file", "record the commands with MONITOR instead"
	}
	return "", ""
}

// likeCSV is the part of lookalike for delimited records, and for one column with a header.
func likeCSV(sample []string) (what, advice string) {
	first := strings.TrimSpace(sample[0])
	d, width, _ := guessDelimiter(sample, []byte(delimiters))
	if declared, ok := sepLine(first); ok && len(sample) > 1 {
		sample, d = sample[1:], declared
		width = len(split(sample[0], d))
	}
	firstIsWord := !strings.ContainsAny(first, "0123456789 #")
	if width == 1 && len(sample) > 2 && firstIsWord && matching(sample, isValue) == len(sample)-1 {
		return "numbers below the header " + textfile.Excerpt(first), "--format csv:" + clip(first) + " skips it"
	}
	rows := table(sample, d, width)
	if len(rows) == 0 {
		return "", ""
	}
	named := keyColumn(rows[0]) >= 0 && (width > 1 || len(sample) > 1)
	// The lines of a log may also have a regular number of commas.
	delimited := width > 1 && (d == '\t' || hasHeader(rows) || !most(sample, recordPattern.MatchString))
	quoted := most(sample, func(s string) bool { return len(s) > 1 && s[0] == '"' && s[len(s)-1] == '"' })
	if named || delimited || quoted {
		return describeTable("CSV", "csv", rows)
	}
	return "", ""
}

// likeFields is the part of lookalike for records that are separated by white space.
func likeFields(sample []string) (what, advice string) {
	data := slices.DeleteFunc(slices.Clone(sample), func(s string) bool { return strings.HasPrefix(s, "#") })
	_, width, _ := guessDelimiter(data, []byte{space})
	rows := table(data, space, width)
	regular := width > 1 && 10*len(rows) >= 9*len(data)
	switch {
	case regular && (most(data, isRecord) || width > 2 && len(rows) > 1 || keyColumn(rows[0]) >= 0):
		return describeFields(data, rows)
	case most(data, isRecord):
		return "records in an unknown format", "--format fields:N selects a field by number, regex:PATTERN any part of a line"
	case strings.HasPrefix(strings.TrimSpace(sample[0]), "# ") && len(data) > 0:
		return "a list with comments", "--format fields:1 skips them"
	}
	return "", ""
}

// isRecord reports whether a line has several fields, of which one is typical of a log.
func isRecord(line string) bool {
	fields := strings.Fields(line)
	typical := slices.ContainsFunc(fields, isValue) || slices.ContainsFunc(fields, operationPattern.MatchString)
	return recordPattern.MatchString(line) || len(fields) > 1 && typical
}

// describeFields is like describeTable for lines whose regular rows, with a quoted string
// as one field, are given. Without a header, it splits the lines as fields:N does.
func describeFields(lines []string, rows [][]string) (what, advice string) {
	const kind, orPattern = "records separated by white space", ", regex:PATTERN any part of a line"
	if hasHeader(rows) {
		what, advice = describeTable(kind, "fields", rows)
		return what, advice + orPattern
	}
	var numbered [][]string
	for _, line := range lines {
		if len(splitSpace(line)) == len(rows[0]) {
			numbered = append(numbered, splitAwk(line))
		}
	}
	first := numbered[0]
	if slices.ContainsFunc(numbered, func(row []string) bool { return len(row) != len(first) }) {
		return kind + " with quoted strings that shift the fields", "--format regex:PATTERN selects any part of a line"
	}
	what, advice = describeRows(kind, "fields", numbered)
	return what, advice + orPattern
}

// table returns the fields of the lines that have width fields.
func table(lines []string, delimiter byte, width int) (rows [][]string) {
	for _, line := range lines {
		if fields := split(line, delimiter); len(fields) == width {
			rows = append(rows, fields)
		}
	}
	return rows
}

// hasHeader reports whether the first row names the columns: it has a usual name,
// or only text above a row with a number or a time.
func hasHeader(rows [][]string) bool {
	return len(rows) > 0 && (keyColumn(rows[0]) >= 0 ||
		len(rows) > 1 && !slices.ContainsFunc(rows[0], isValue) && slices.ContainsFunc(rows[1], isValue))
}

// describeTable describes rows and the format that selects a column. It names a
// column only if that is evidently the key, because users follow the advice.
func describeTable(kind, format string, rows [][]string) (what, advice string) {
	first := rows[0]
	if hasHeader(rows) {
		name := "NAME"
		if i := keyColumn(first); i >= 0 {
			name = strings.TrimSpace(first[i])
		}
		return kind + " with the header " + excerpts(first), "--format " + format + ":" + name + " selects a column"
	}
	return describeRows(kind, format, rows)
}

// describeRows is describeTable for rows without a header.
func describeRows(kind, format string, rows [][]string) (what, advice string) {
	first := rows[0]
	text := func(s string) bool { return s != "" && !isValue(s) && !operationPattern.MatchString(s) }
	i := slices.IndexFunc(first, func(s string) bool { return strings.HasPrefix(s, "/") })
	if only := slices.IndexFunc(first, text); i < 0 && format == "csv" && matching(first, text) == 1 &&
		(len(rows) == 1 || slices.ContainsFunc(rows, func(row []string) bool { return row[only] != first[only] })) {
		i = only
	}
	number := "N"
	if i >= 0 {
		number = strconv.Itoa(i + 1)
	}
	return kind + " with the first row " + excerpts(first), "--format " + format + ":" + number + " selects a column by number"
}

// keyColumn returns the index of a field that is a usual header of keys, or -1.
func keyColumn(fields []string) int {
	return firstColumn(fields, []string{"key", "keys", "cache_key", "path", "uri", "url", "id", "user_id", "name"})
}

// excerpts formats the first few values for a message.
func excerpts(values []string) string {
	const shown = 12
	var quoted []string
	for _, v := range values[:min(len(values), shown)] {
		quoted = append(quoted, textfile.Excerpt(v))
	}
	if len(values) > shown {
		quoted = append(quoted, "...")
	}
	return "[" + strings.Join(quoted, " ") + "]"
}

// clip shortens input for a message.
func clip(s string) string { return s[:min(len(s), skipTextMax)] }
