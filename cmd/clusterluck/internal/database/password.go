package database

import (
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
)

// mask replaces a password, as in [net/url.URL.Redacted].
const mask = "xxxxx"

// anchorLen is the number of bytes on one side of a password by which it is recognized in a message.
const anchorLen = 3

var (
	passwordPattern = regexp.MustCompile(`(?i)password\s*=`)
	userinfoPattern = regexp.MustCompile(`(?s):.+@`)

	// sourcePatterns match the password of a source in their group. They are greedy, because a password may
	// lack its escaping. Unlike userinfoPattern, they match no key such as user:ann@example.com.
	sourcePatterns = []*regexp.Regexp{
		regexp.MustCompile(`(?s):/+[^:/]*:(.+)@`),                                      // a URL
		regexp.MustCompile(`(?:postgres|postgresql|mysql|mariadb)://[^:/@]*:([^@]+)$`), // one that is cut off
		regexp.MustCompile(`(?s)^[^:]*:((?:[^/]|/[^/]).*)@[\w.-]*[(/:]`),               // no scheme, as for MySQL
		regexp.MustCompile(`(?is)password\s*=\s*(.+)`),                                 // a parameter
	}
)

// HasPassword reports whether text, which is meant to be a URL or a data source name, may include a password.
func HasPassword(text string) bool {
	if passwordPattern.MatchString(text) {
		return true
	}
	if isFile(sqlitePath(text)) { // its path may have a colon and an @
		return false
	}
	if filepath.IsAbs(text) { // otherwise a letter and a colon are a user, not a drive
		text = strings.TrimPrefix(text, filepath.VolumeName(text))
	}
	return userinfoPattern.MatchString(schemePattern.ReplaceAllString(text, ""))
}

// ShowsPassword is like [HasPassword] for text with any meaning, so it needs more evidence.
func ShowsPassword(text string) bool {
	for _, pattern := range sourcePatterns {
		if pattern.MatchString(text) {
			return true
		}
	}
	return false
}

// Redact masks the passwords of the URLs and data source names in inputs, wherever message repeats them. It
// needs the inputs, because a message may have escaped, split or shortened them.
func Redact(message string, inputs []string) string {
	hidden := make([]bool, len(message))
	for _, input := range inputs {
		quoted := strconv.Quote(input)
		for _, form := range []string{input, quoted[1 : len(quoted)-1], cli.Escape(input)} {
			for _, pattern := range sourcePatterns {
				if at := pattern.FindStringSubmatchIndex(form); at != nil {
					markPassword(hidden, message, form[:at[2]], form[at[2]:at[3]], form[at[3]:])
				}
			}
		}
	}
	var redacted strings.Builder
	for i := range len(message) {
		switch {
		case !hidden[i]:
			redacted.WriteByte(message[i])
		case i == 0 || !hidden[i-1]:
			redacted.WriteString(mask)
		}
	}
	return redacted.String()
}

// markPassword marks the bytes of message that repeat the start or the end of a password, next to the text
// that surrounds it in its source. A password may be an ordinary word, which a mask elsewhere would give away.
func markPassword(hidden []bool, message, before, password, after string) {
	before = before[max(len(before)-anchorLen, 0):]
	after = after[:min(len(after), anchorLen)]
	ending := password[max(len(password)-anchorLen-1, 0):]
	for i := range len(message) + 1 {
		if strings.HasSuffix(message[:i], before) {
			for n := 0; n < len(password) && i+n < len(message) && message[i+n] == password[n]; n++ {
				hidden[i+n] = true
			}
		}
		ends := strings.HasPrefix(message[i:], after)
		if after == "" { // nothing follows the password, so only its own bytes can show its end
			ends = len(ending) > anchorLen && strings.HasSuffix(message[:i], ending)
		}
		if ends {
			for n := 1; n <= len(password) && n <= i && message[i-n] == password[len(password)-n]; n++ {
				hidden[i-n] = true
			}
		}
	}
}
