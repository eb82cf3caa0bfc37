package keys

import (
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/internal/textfile"
)

// combinedTime is the time of an access log, between its brackets.
const combinedTime = "02/Jan/2006:15:04:05 -0700"

func combinedField(s string) bool {
	return slices.Contains([]string{"path", "uri", "host", "user", "agent"}, s)
}

// A Combined is one line of an access log in the combined format of Apache and
// nginx, or in the common format, which lacks the last two fields.
type Combined struct {
	Host, Ident, User string
	Time              time.Time
	Method, URI       string
	Protocol          string
	Status            string
	Bytes             string
	Referer, Agent    string
	Common            bool // the line lacks the last two fields
}

// parseCombined parses one line, without its line ending.
func parseCombined(line string) (Combined, *lineError) {
	var c Combined
	rest := line
	for _, field := range []*string{&c.Host, &c.Ident, &c.User} {
		var ok bool
		if *field, rest, ok = strings.Cut(rest, " "); !ok || *field == "" {
			return c, skip("not an access log line; want host, ident and user")
		}
	}
	stamp, rest, ok := strings.Cut(strings.TrimPrefix(rest, "["), "] ")
	if !ok {
		return c, skip("missing [timestamp] field")
	}
	at, err := time.Parse(combinedTime, stamp)
	if err != nil || !sane(at) {
		return c, skipf("bad time", "%s; want 10/Oct/2000:13:55:36 -0700", textfile.Excerpt(stamp))
	}
	c.Time = at
	request, rest, ok := cutQuoted(rest)
	if !ok {
		return c, skip("missing quoted request")
	}
	if why := c.parseRequest(request); why != nil {
		return c, why
	}
	if why := c.parseReply(rest); why != nil {
		return c, why
	}
	return c, nil
}

// parseRequest reads "GET /index.html HTTP/1.1".
func (c *Combined) parseRequest(s string) *lineError {
	method, rest, ok := strings.Cut(s, " ")
	if !ok || method == "" {
		return skip("request without a method and a path")
	}
	space := strings.LastIndexByte(rest, ' ')
	if space < 1 || !strings.HasPrefix(rest[space+1:], "HTTP/") {
		return skip("request without a protocol")
	}
	c.Method, c.URI, c.Protocol = method, rest[:space], rest[space+1:]
	return nil
}

// parseReply reads the status, the size and, in the combined format, the
// referer and the agent. What follows those is ignored: servers append fields
// of their own.
func (c *Combined) parseReply(s string) *lineError {
	var ok bool
	if c.Status, s, ok = strings.Cut(s, " "); !ok || (len(c.Status) != 3 || !digits(c.Status)) && c.Status != "-" && c.Status != "0" { // Traefik's aborted requests
		return skipf("no status", "%s", textfile.Excerpt(c.Status))
	}
	c.Bytes, s, ok = strings.Cut(s, " ")
	if c.Bytes != "-" && !digits(c.Bytes) {
		return skipf("no size", "%s", textfile.Excerpt(c.Bytes))
	}
	if !ok {
		c.Common = true
		return nil
	}
	if c.Referer, s, ok = cutOptional(s); !ok {
		return skip("missing quoted referer")
	}
	if c.Agent, _, ok = cutOptional(s); !ok {
		return skip("missing quoted user agent")
	}
	return nil
}

// cutOptional is like cutQuoted, but also accepts a bare "-" for an absent value.
func cutOptional(s string) (text, rest string, ok bool) {
	if text, rest, _ = strings.Cut(s, " "); text == "-" {
		return text, rest, true
	}
	return cutQuoted(s)
}

func digits(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }

// cutQuoted removes a quoted string and the following space from the start of s. A
// backslash escapes the next character; \xhh escapes are left unchanged.
func cutQuoted(s string) (text, rest string, ok bool) {
	if !strings.HasPrefix(s, `"`) {
		return "", s, false
	}
	escaped := false
	for i := 1; i < len(s); i++ {
		switch s[i] {
		case '\\':
			escaped = true
			i++
		case '"':
			text, rest = s[1:i], strings.TrimPrefix(s[i+1:], " ")
			if escaped {
				text = strings.NewReplacer(`\"`, `"`, `\\`, `\`).Replace(text)
			}
			return text, rest, true
		}
	}
	return "", s, false
}

// Path returns the path of the request without its query. It is "" if the
// request names none, as in "OPTIONS *".
func (c Combined) Path() string {
	path := c.URI
	if !strings.HasPrefix(path, "/") {
		// Only the scheme and the host must be valid: clients send paths such as /100%.
		scheme, rest, _ := strings.Cut(path, "://")
		end := strings.IndexAny(rest+"/", "/?#")
		u, err := url.Parse(scheme + "://" + rest[:end])
		if err != nil || u.Host == "" {
			return ""
		}
		if path = rest[end:]; !strings.HasPrefix(path, "/") {
			return "/"
		}
	}
	if i := strings.IndexAny(path, "?#"); i >= 0 {
		path = path[:i]
	}
	return path
}

// parseLog reads a line of an access log. Unless the log has a custom format, a
// line that starts in the combined format and ends early is skipped as truncated.
func parseLog(line string, custom bool) (Combined, *lineError) {
	line = strings.TrimSpace(line)
	c, why := parseCombined(line)
	if why != nil && (custom || c.URI == "" || strings.HasPrefix(why.reason, "missing quoted") && complete(line)) {
		if c, ok := parseCustom(line); ok {
			return c, nil
		}
		if _, stamp := findTime(tokenize(line)); stamp >= 0 && c.Time.IsZero() {
			why = skip("no valid quoted request") // the time is only in another position
		}
	}
	return c, why
}

// complete reports whether a line has closed its quotes and has at least as many
// fields as the combined format.
func complete(line string) bool {
	const combinedFields = 9
	tokens := tokenize(line)
	return len(tokens) >= combinedFields && !slices.ContainsFunc(tokens, func(t token) bool { return t.open == 0 && strings.HasPrefix(t.text, `"`) })
}

// withoutFileName removes the file name and line number that grep puts before the address of a client.
func withoutFileName(host string) string {
	name, rest, ok := strings.Cut(host, ":")
	if !ok || strings.Trim(name, "0123456789abcdefABCDEF") == "" { // an IPv6 address
		return host
	}
	number, after, _ := strings.Cut(rest, ":")
	if !digits(number) {
		after = rest
	}
	for _, s := range []string{rest, after} {
		if _, err := netip.ParseAddr(s); err == nil {
			return s
		}
	}
	return host
}

// combinedRecords returns the parser that takes one field as the key.
func combinedRecords(field string, custom bool) parser {
	return func(dst []Record, line []byte) ([]Record, *lineError) {
		c, why := parseLog(string(line), custom)
		if why != nil {
			return dst, why
		}
		key := ""
		switch field {
		case "path":
			key = c.Path()
		case "uri":
			key = c.URI
		case "host":
			key = withoutFileName(c.Host)
		case "user":
			key = c.User
		case "agent":
			key = c.Agent
			if c.Common {
				return dst, skip("no agent: the line is in the common format")
			}
		}
		if key == "" || (key == "-" && field != "uri") {
			return dst, skipf("no "+field, "%q", key)
		}
		return append(dst, Record{Key: []byte(key), Time: c.Time}), nil
	}
}
