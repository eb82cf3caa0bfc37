package keys

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/jsonpath"
	"github.com/clusterluck/clusterluck/internal/textfile"
)

const reasonNoField = "no such JSON field"

// An object is the text of a valid JSON object, or "".
type object string

func parseObject(line []byte) (object, *lineError) {
	if !utf8.Valid(line) {
		// Decoding would replace the invalid bytes, and so could merge distinct keys.
		return "", skip("invalid UTF-8 in JSON")
	}
	const reason = "not a JSON object"
	switch line = bytes.TrimSpace(line); {
	case bytes.HasPrefix(line, []byte("[")), string(line) == "{":
		return "", skipf(reason, "want one object per line; convert an array with jq -c '.[]', or indented objects with jq -c .")
	case !bytes.HasPrefix(line, []byte("{")):
		return "", skip(reason)
	}
	if !json.Valid(line) {
		end := min(int(textfile.SyntaxOffset(line))+1, len(line))
		return "", skipf(reason, "column %d: %v", utf8.RuneCount(line[:end]), json.Unmarshal(line, new(any)))
	}
	return object(line), nil
}

func (o object) members() map[string]gjson.Result { return gjson.Parse(string(o)).Map() }

// field returns the text of a string, or the literal of a number or a boolean,
// at a path such as "user.id".
func (o object) field(path string) (string, *lineError) {
	var found jsonpath.Match
	jsonpath.Select(gjson.Parse(string(o)), jsonpath.Normalize("."+path), func(m jsonpath.Match) {
		// A nested member takes precedence over a name with dots, and the last of equal names.
		if !found.Exists() || len(m.Name) <= len(found.Name) {
			found = m
		}
	})
	text, ok := found.Text()
	switch {
	case !found.Exists():
		return "", skipf(reasonNoField, ".%s", path)
	case len(found.Elements) > 1:
		return "", skipf("JSON path selects every element", ".%s; select one, as in [0]", path)
	case !ok:
		return "", skipf("JSON field is not a string, number or boolean", ".%s", path)
	}
	return text, nil
}

// has reports whether o has a field of any type at a path, which starts with a dot.
func (o object) has(path string) bool {
	_, why := o.field(path[1:])
	return why == nil || why.reason != reasonNoField
}

// time returns the timestamp at a path.
func (o object) time(path string, p *timeParser) (time.Time, *lineError) {
	text, why := o.field(path)
	switch {
	case why != nil:
		return time.Time{}, skipf(reasonTime, "%v", why)
	case text == "":
		return time.Time{}, skipf(reasonTime, ".%s is empty", path)
	}
	return p.parse(strings.TrimSpace(text))
}

// count returns the count at a path.
func (o object) count(path string, p *countParser) (int, *lineError) {
	text, why := o.field(path)
	if why != nil {
		return 0, skipf(reasonCount, "%v", why)
	}
	return p.parse(text)
}

// jsonRecords returns a parser of JSON objects. The key and the count are at the given paths, of
// which the latter may be "". If convert is not nil, it converts the text of the key's field to the key.
func (r *reading) jsonRecords(key, count string, convert func(string) string) parser {
	r.times.style.decimal, r.counts.style.decimal = '.', '.' // as in every JSON number

	// JSON has no header, and the first records may lack a field.
	if r.times.unit != 0 {
		for _, line := range r.lines.sample() {
			o, _ := parseObject([]byte(line))
			r.times.selectField(o.has)
		}
	}

	// Each line of an access log, which is the only input with convert, is one request.
	if sample := r.lines.sample(); count == "" && convert == nil && len(sample) > 0 {
		first, _ := parseObject([]byte(sample[0]))
		for name, value := range gjson.Parse(string(first)).ForEach {
			numbersRequests := name.Str == "RequestCount" && first.has(".RequestPath") // Traefik's log, read with --format
			if name.Str != key && !numbersRequests {
				r.warnOfUnusedCount(name.Str, value.String(), "."+name.Str)
			}
		}
	}

	return func(dst []Record, line []byte) ([]Record, *lineError) {
		o, why := parseObject(line)
		if why != nil {
			return dst, why
		}
		text, why := o.field(key)
		if why != nil {
			return dst, why
		}
		if convert != nil {
			text = convert(text)
		}
		if text == "" {
			return dst, skip("empty key")
		}
		record := Record{Key: []byte(text)}
		if at := r.times.selectField(o.has); at != "" {
			record.Time, why = o.time(at[1:], &r.times)
		}
		if count != "" && why == nil {
			record.Count, why = o.count(count, &r.counts)
		}
		return append(dst, record), why
	}
}

// The fields of JSON access logs, in order of preference: Caddy, Traefik, Google
// Cloud, Cloudflare, the usual nginx and Envoy names, and logging libraries.
var (
	// These names alone identify an access log.
	logURIs = []string{"request.uri", "RequestPath", "httpRequest.requestUrl", "ClientRequestURI", "request_uri", "req.url", "request"}
	// These names do so only together with a method or a status.
	logPaths    = []string{"uri", "path", "url", "url.original", "url.path", "http.url", "request.path", "request.url", "request_path"}
	logEvidence = []string{"method", "status", "request_method", "response_code", "status_code", "request.method", "http.method", "http.request.method"}

	logTimes  = []string{"ts", "StartUTC", "StartLocal", "EdgeStartTimestamp", "start_time", "time_iso8601", "time_local", "msec", "@timestamp", "timestamp", "time"}
	logFields = map[string][]string{
		"host": {"request.client_ip", "request.remote_ip", "request.remote_addr", "ClientHost", "httpRequest.remoteIp", "ClientIP",
			"remote_addr", "downstream_remote_address", "x_forwarded_for", "client_ip", "remote_ip", "req.remoteAddress"},
		"user":  {"user_id", "ClientUsername", "remote_user"},
		"agent": {"request_User-Agent", "httpRequest.userAgent", "ClientRequestUserAgent", "http_user_agent", "user_agent"},
	}
)

// A jsonLog names the fields of a JSON access log.
type jsonLog struct{ uri, time string }

// findJSONLog returns the fields of the first access log entry among the lines.
// Servers mix other messages into such a log.
func findJSONLog(lines []string) (log jsonLog, entry object) {
	for _, line := range lines {
		o, why := parseObject([]byte(line))
		if why != nil {
			continue
		}
		if log.uri = o.uri(); log.uri != "" {
			log.time = o.first(logTimes, func(s string) bool { _, why := new(timeParser).parse(s); return why == nil })
			return log, o
		}
	}
	return jsonLog{}, ""
}

// uri returns the path of the request's URI, or "" if o is not an access log entry.
func (o object) uri() string {
	candidates := logURIs
	if o.first(logEvidence, nil) != "" {
		candidates = slices.Concat(logURIs, logPaths)
	}
	return o.first(candidates, func(s string) bool { return logKey("path", s) != "" })
}

func isJSONLog(line string) bool {
	o, _ := parseObject([]byte(line)) // "" has no fields
	return o.uri() != ""
}

// first returns the first path that has a value. If valid is not nil, it must
// accept that value.
func (o object) first(paths []string, valid func(string) bool) string {
	for _, path := range paths {
		if text, why := o.field(path); why == nil && (valid == nil || valid(text)) {
			return path
		}
	}
	return ""
}

// logKey converts the text of a JSON log's field to the key for a combined field.
func logKey(field, text string) string {
	c := Combined{URI: text}
	if !strings.HasPrefix(text, "/") {
		_ = c.parseRequest(text) // a whole request line, or else a URL
	}
	switch {
	case field == "path":
		return c.Path()
	case field == "uri":
		return c.URI
	case text == "-":
		return ""
	case field == "host":
		text, _ = address(text)
	}
	return text
}
