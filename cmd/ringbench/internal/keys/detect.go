package keys

import (
	"fmt"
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
// count, numbered redis-cli replies, and the output of memcached -vv.
var recordPattern = regexp.MustCompile(`^[\w.]+=("[^"]*"|\S*) +[\w.]+=|\d\d:\d\d:\d\d\S* +\S+ |^\[?\d{4}[-/]\d\d[-/]\d\d\S* +\S|` +
	`^\d+(\.\d+){3}\S* +\S|^\d{10}[\d.]* +\S|^ +\d+ \S|^(GET|POST|PUT|HEAD|DELETE|INFO|WARN|ERROR|DEBUG) +\S| HTTP/\d|` +
	`^\S+ +\d+$|^\d+ +\S+$|^ *\d+\) "|^[<>]\d+ `)

// most reports whether more than half of the lines match.
func most(lines []string, match func(string) bool) bool {
	n := 0
	for _, line := range lines {
		if match(line) {
			n++
		}
	}
	return 2*n > len(lines)
}

// detect chooses the format from the first lines and notes the choice. It
// chooses lines unless the input is a log whose key is evident.
func (r *reading) detect() Format {
	sample := r.lines.sample()
	const other = "; --format lines uses whole lines"
	isLog := func(s string) bool { _, why := parseLog(s, true); return why == nil }
	isMonitor := func(s string) bool { _, _, why := parseMonitor(s); return why == nil || s == "OK" }
	isObject := func(s string) bool { _, why := parseObject([]byte(s)); return why == nil }
	switch log, _ := findJSONLog(sample); {
	case log.uri != "" && most(sample, isObject):
		r.notef("%s looks like a JSON access log: using request paths from .%s as keys; --format json:.FIELD uses another field", r.name, log.uri)
		return Format{kind: kindCombined, key: "path"}
	case most(sample, isObject):
		o, _ := parseObject([]byte(sample[slices.IndexFunc(sample, isObject)]))
		fields := slices.Sorted(maps.Keys(o))
		r.lookalike("JSON Lines with the fields "+excerpts(fields), "--format json:.FIELD selects one")
	case most(sample, isMonitor) && slices.ContainsFunc(sample, func(s string) bool { return s != "OK" && isMonitor(s) }):
		r.notef("%s looks like Redis MONITOR output: using the keys of its commands"+other, r.name)
		return Format{kind: kindRedis}
	case most(sample, isLog), most(sample[:min(len(sample), 20)], isLog):
		r.notef("%s looks like an access log: using request paths as keys"+other, r.name)
		return Format{kind: kindCombined, key: "path"}
	case len(sample) > 0:
		r.describeLines(sample)
	}
	return Format{kind: kindLines}
}

// describeLines notes that whole lines are the keys, with a warning if they look
// like records.
func (r *reading) describeLines(sample []string) {
	first := strings.TrimSpace(sample[0])
	d, width, _ := guessDelimiter(sample, []byte(delimiters))
	if declared, ok := sepLine(first); ok && len(sample) > 1 {
		sample, d, width = sample[1:], declared, len(split(sample[1], declared))
	}
	fields := split(sample[max(slices.IndexFunc(sample, func(s string) bool { return len(split(s, d)) == width }), 0)], d)
	quoted := func(s string) bool { return len(s) > 1 && s[0] == '"' && s[len(s)-1] == '"' }
	switch named := keyColumn(fields); {
	case first == "[", first == "{", strings.HasPrefix(first, `[{`), strings.HasPrefix(first, `["`):
		r.lookalike("a JSON document", "convert it to one object per line with jq -c '.[]' and use --format json:.FIELD")
	case named >= 0 && (width > 1 || len(sample) > 1):
		r.lookalike("CSV with the header "+excerpts(fields), fmt.Sprintf("--format csv:%s selects a column", strings.TrimSpace(fields[named])))
	case width > 1 && (d == '\t' || !most(sample, recordPattern.MatchString)), most(sample, quoted):
		// Suggest a path, or else the first column that is neither a number nor a time.
		i := slices.IndexFunc(fields, func(s string) bool { return strings.HasPrefix(s, "/") })
		if i < 0 {
			i = slices.IndexFunc(fields, func(s string) bool { _, why := new(timeParser).parse(s); return why != nil && s != "" })
		}
		r.lookalike("CSV that starts with "+excerpts(fields), "--format csv:"+strconv.Itoa(max(i, 0)+1)+" selects a column by number, csv:NAME by header")
	case most(sample, recordPattern.MatchString):
		r.lookalike("a log or a table in an unknown format", "extract the key with a tool such as awk")
	default:
		r.notef("%s: using each line as a key (--format lines)", r.name)
	}
}

func (r *reading) lookalike(what, advice string) {
	r.warn("using whole lines as keys, but this looks like %s; %s, and --format lines silences this warning", what, advice)
}

// keyColumn returns the index of a field that is a usual header of keys, or -1.
func keyColumn(fields []string) int {
	for _, name := range []string{"key", "keys", "cache_key", "path", "uri", "url", "id", "user_id", "name"} {
		if i := column(fields, name); i >= 0 {
			return i
		}
	}
	return -1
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
