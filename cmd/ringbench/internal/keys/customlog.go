package keys

import (
	"net/netip"
	"slices"
	"strings"
	"time"
)

// A token is a field of a log line.
type token struct {
	text string
	open byte // '"' or '[' if the field was enclosed
}

// tokensMax bounds the fields that are examined in one log line.
const tokensMax = 64

// tokenize splits a log line at spaces, tabs and bars that are not enclosed in
// quotes or brackets. It drops the name of a name=value field.
func tokenize(line string) (tokens []token) {
	const separators = " \t|"
	for len(tokens) < tokensMax {
		if line = strings.TrimLeft(line, separators); line == "" {
			break
		}
		if i := strings.IndexAny(line, separators+`="[`); i > 0 && line[i] == '=' {
			line = line[i+1:]
		}
		if text, rest, ok := cutQuoted(line); ok {
			tokens, line = append(tokens, token{text, '"'}), rest
		} else if text, rest, ok := strings.Cut(line, "]"); ok && line[0] == '[' && !strings.HasPrefix(rest, ":") {
			tokens, line = append(tokens, token{text[1:], '['}), rest
		} else {
			end := strings.IndexAny(line, separators)
			if end < 0 {
				end = len(line)
			}
			tokens, line = append(tokens, token{text: line[:end]}), line[end:]
		}
	}
	return tokens
}

var methods = []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "CONNECT", "PURGE"}

// parseCustom reads an access log line with any order of fields, provided that
// it has a time, and either a quoted request line or a method followed by its
// target. This covers custom Apache and nginx formats, AWS load balancers and S3,
// Envoy, HAProxy and Squid.
func parseCustom(line string) (c Combined, ok bool) {
	tokens := tokenize(line)
	request := c.findRequest(tokens)
	if request < 0 {
		return c, false
	}
	var stamp int
	if c.Time, stamp = findTime(tokens); stamp < 0 {
		return c, false
	}
	c.findClient(tokens, request, stamp)
	return c, true
}

// findRequest sets the method and the target of c, and returns the index of the
// token that holds the target, or -1.
func (c *Combined) findRequest(tokens []token) int {
	for i, t := range tokens {
		if t.open == '"' && c.parseRequest(t.text) == nil {
			return i
		}
	}
	for i := 1; i < len(tokens); i++ {
		method, target := tokens[i-1].text, tokens[i].text
		plausible := strings.HasPrefix(target, "/") || strings.Contains(target, "://") || method == "CONNECT"
		if plausible && slices.Contains(methods, method) {
			c.Method, c.URI = method, target
			return i
		}
	}
	return -1
}

// findClient sets the host, the user and the agent of c. The indexes of the request
// and of the time identify the layout of the line.
func (c *Combined) findClient(tokens []token, request, stamp int) {
	var quoted []string // after the request
	for _, t := range tokens[request+1:] {
		if t.open == '"' {
			quoted = append(quoted, t.text)
		}
	}
	c.Host = firstAddress(tokens[:request])
	agent := 1 // after the referer
	switch {
	case stamp >= 3 && stamp < request && tokens[stamp-2].text == "-": // host ident user [time]
		host := stamp - 3
		for host > 0 && strings.HasSuffix(tokens[host-1].text, ",") { // an X-Forwarded-For list starts with the client
			host--
		}
		c.Host, _, _ = strings.Cut(tokens[host].text, ",")
		c.User = tokens[stamp-1].text
	case stamp > 0 && stamp < request && tokens[stamp].open == '[' && firstAddress(tokens[stamp-1:stamp]) != "": // HAProxy
		c.Host = firstAddress(tokens[stamp-1 : stamp])
	case request == stamp+1 && tokens[stamp].open == '[' && c.Host == "" && len(quoted) >= 5:
		// Envoy's last quoted fields are X-Forwarded-For, agent, request ID, authority and upstream.
		c.Host, _, _ = strings.Cut(quoted[len(quoted)-5], ",")
		agent = len(quoted) - 4
	case request+1 < len(tokens) && tokens[request+1].open == '"' && stamp <= 1: // AWS load balancers
		agent = 0
	}
	if agent < len(quoted) {
		c.Agent = quoted[agent]
	}
}

// findTime returns the time of a log line and the index of its token, or -1. It
// prefers a bracketed time, because a collector may prefix its own.
func findTime(tokens []token) (time.Time, int) {
	for _, bracketed := range []bool{true, false} {
		for i, t := range tokens {
			if (t.open == '[') != bracketed {
				continue
			}
			if at, ok := leadingTime(tokens[i:]); ok {
				return at, i
			}
		}
	}
	return time.Time{}, -1
}

// leadingTime parses the time that starts at the first token.
func leadingTime(tokens []token) (time.Time, bool) {
	t := tokens[0]
	if seconds, _, ok := strings.Cut(t.text, "."); ok && len(seconds) == 10 && digits(seconds) { // nginx's $msec
		if at, ok := (&timeParser{numeric: true}).number(t.text); ok {
			return at, true
		}
	}
	likeDate := len(t.text) >= len(time.DateOnly) && strings.ContainsAny(t.text, "-/") && (t.open == '[' || digits(t.text[:2]))
	if !likeDate {
		return time.Time{}, false
	}
	text := t.text
	if t.open == 0 {
		text = completeDate(text, tokens[1:])
	}
	at, why := new(timeParser).date(text)
	return at, why == nil && sane(at)
}

// completeDate appends the time of day and the zone to a date, if they follow it as separate tokens.
func completeDate(date string, following []token) string {
	for i, next := range following[:min(2, len(following))] {
		clock := i == 0 && !strings.Contains(date, ":") && strings.Count(next.text, ":") >= 2
		zone := len(next.text) == 5 && strings.ContainsAny(next.text[:1], "+-")
		if !clock && !zone {
			break
		}
		date += " " + next.text
	}
	return date
}

// firstAddress returns the first IP address among the tokens, without its port.
func firstAddress(tokens []token) string {
	for _, t := range tokens {
		if host, ok := address(t.text); ok {
			return host
		}
	}
	return ""
}

// address returns the first entry of a comma-separated list, without the port
// if it is an IP address, and whether it is one.
func address(list string) (string, bool) {
	s, _, _ := strings.Cut(list, ",")
	if a, err := netip.ParseAddrPort(s); err == nil {
		return a.Addr().String(), true
	}
	_, err := netip.ParseAddr(s)
	if i := strings.LastIndexByte(s, ':'); err != nil && i > 0 && digits(s[i+1:]) { // HAProxy omits the brackets of IPv6
		if _, err := netip.ParseAddr(s[:i]); err == nil {
			return s[:i], true
		}
	}
	return s, err == nil
}
