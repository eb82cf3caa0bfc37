package keys

import (
	"bytes"
	"maps"
	"regexp"
	"slices"
	"strings"
)

const isoTime = `\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\S*`

// prefixPattern matches the text that a log collector puts before a line.
var prefixPattern = regexp.MustCompile(`^(?:` +
	`<\d+>1 (?:\S+ ){5}(?:-|(?:\[(?:[^]\\]|\\.)*\])+) \x{feff}?` + // syslog, RFC 5424
	`|(?:<\d+>)?(?:[A-Z][a-z]{2} +\d+ (?:\d{4} )?\d\d:\d\d:\d\d\S*|` + isoTime + `) (?:\S+ ){0,2}?[\w./@-]+(?:\[\d+\])?: +` + // RFC 3164, journalctl
	`|` + isoTime + ` std(?:out|err) [FP] ` + // the Container Runtime Interface
	`|(?:[\w.-]+[-_]\d+|[a-zA-Z][\w-]*) +\| ` + // docker compose logs, of a numbered or a named container
	`|\[pod/\S+\] ` + // kubectl logs --prefix
	`)`)

// messageFields hold the original line in the JSON of Docker, Fluentd, journald,
// Logstash, Google Cloud Logging and Loki.
var messageFields = []string{"log", "message", "MESSAGE", "msg", "textPayload", "line"}

// unwrap returns the line that a log collector has wrapped in JSON, a prefix, or
// both. It returns any other line unchanged.
func unwrap(line []byte) []byte {
	line = unprefix(line)
	if !bytes.HasPrefix(line, []byte("{")) {
		return line
	}
	o, _ := parseObject(line) // "" has no fields
	if text := o.message(0); text != "" && o.uri() == "" {
		return unprefix([]byte(strings.TrimRight(text, "\r\n")))
	}
	return line
}

// message returns the value of a usual field for log lines, or else of any field that
// holds a line of an access log, or "".
func (o object) message(depth int) string {
	if path := o.first(messageFields, nil); path != "" {
		text, _ := o.field(path)
		return text
	}
	members := o.members()
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if text := members[name].Str; isLog(text) {
			return text
		}
		if members[name].IsObject() && depth < 2 {
			if text := object(members[name].Raw).message(depth + 1); text != "" {
				return text
			}
		}
	}
	return ""
}

// unprefix is like unwrap, but leaves JSON intact.
func unprefix(line []byte) []byte { return line[len(prefixPattern.Find(line)):] }

// openEnvelope makes the reader unwrap every line if f fits the wrapped lines
// better than the whole ones. Formats that fit any text read lines as they are.
func (r *reading) openEnvelope(f Format) {
	if f.kind == kindLines || f.kind == kindRegexp {
		return
	}
	sample := r.lines.sample()
	best := matching(sample, f.fits)
	for _, open := range []func([]byte) []byte{unprefix, unwrap} {
		inner, changed := f.openSample(sample, open)
		// An access log also parses with its prefix, but the prefix has a host and a time of its own.
		winsTie := changed && r.lines.open == nil && (f.kind == kindAuto || f.kind == kindCombined)
		n := matching(inner, f.fits)
		better := n > best || n == best && winsTie
		if better && (f.kind != kindAuto || recognize(inner).kind != kindLines) {
			best, r.lines.open = n, open
		}
	}
	if r.lines.open != nil {
		for i := range r.lines.pending {
			r.lines.pending[i].unwrap(r.lines.open)
		}
	}
}

// fits reports whether a line could be in the format f.
func (f Format) fits(s string) bool {
	switch f.kind {
	case kindJSON:
		o, _ := parseObject([]byte(s))
		_, why := o.field(f.key[1:])
		return why == nil
	case kindCSV:
		return !isObject(s)
	}
	return isLog(s) || isMonitor(s) || isJSONLog(s) || isDirective(s)
}

// openSample applies open to each line. It reports whether any line changed and then fits f.
func (f Format) openSample(sample []string, open func([]byte) []byte) (inner []string, changed bool) {
	for _, s := range sample {
		text := string(open([]byte(s)))
		if f.kind == kindCSV && !f.fits(text) {
			text = s // JSON after a prefix is no evidence against the envelopes of other lines
		}
		inner = append(inner, text)
		if text != s && f.fits(text) {
			changed = true
		}
	}
	return inner, changed
}
