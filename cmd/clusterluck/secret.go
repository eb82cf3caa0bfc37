package main

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/textfile"
)

// secretFileMax limits the size of a cookie or token file, in bytes.
const secretFileMax = 1 << 20

// nodeCookies returns the cookies that a node accepts. The initial version did not decode the
// file, so a byte order mark was part of its cookie. The node also accepts that form of the
// first line, which lets peers that are not upgraded yet connect to it.
func (e *env) nodeCookies(path string) ([]string, error) {
	cookies, data, err := readCookies(path)
	if err != nil {
		return nil, err
	}
	raw, _, _ := strings.Cut(string(data), "\n")
	raw = strings.TrimSpace(raw)
	text := strings.NewReplacer("\ufeff", "", "\xff\xfe", "", "\xfe\xff", "", "\x00", "").Replace(raw)
	if raw == cookies[0] || strings.TrimSpace(text) != cookies[0] {
		return cookies, nil
	}
	e.note("%s has a byte order mark, which the initial version took as part of the cookie: such nodes can connect to this one, "+
		"but refuse its connections; when all nodes are upgraded, save the file as UTF-8 without the mark", path)
	return append(cookies, raw), nil
}

// readCookies returns the cookies in a file, at least one, and its undecoded contents.
func readCookies(path string) ([]string, []byte, error) {
	data, err := textfile.ReadRawFile(path, secretFileMax)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil, cli.Errorf(cli.ExitNotFound, "no cookie: %w; run clusterluck serve on this machine first, or set --cookie-file", err)
	case err != nil:
		return nil, nil, cli.Usagef("cookie: %w", err)
	}
	cookies, err := parseSecrets(string(data))
	if err != nil {
		return nil, nil, cli.Usagef("cookie: %s %w; clusterluck cookie new generates a cookie", path, err)
	}
	return cookies, data, nil
}

// readCookie returns the first cookie in a file, which is the one to dial with.
func readCookie(path string) (string, error) {
	cookies, _, err := readCookies(path)
	if err != nil {
		return "", err
	}
	return cookies[0], nil
}

// readToken returns the HTTP bearer token in a file.
func readToken(path string) (string, error) {
	data, err := textfile.ReadRawFile(path, secretFileMax)
	if err != nil {
		return "", cli.Usagef("--http-token-file: %w", err)
	}
	lines, err := parseSecrets(string(data))
	switch {
	case err != nil:
		return "", cli.Usagef("--http-token-file: %s %w; a token needs at least %d characters", path, err, tokenMin)
	case len(lines) > 1 || strings.Trim(lines[0], tokenChars) != "":
		return "", cli.Usagef("--http-token-file: %s must contain a single token of letters, digits and -._~+/=", path)
	case len(lines[0]) < tokenMin:
		return "", cli.Usagef("--http-token-file: %s has %d characters: a token needs at least %d", path, len(lines[0]), tokenMin)
	}
	return lines[0], nil
}

// parseSecrets returns the trimmed lines of a cookie or token file, except blank lines and
// comments. If there are none, the error completes a sentence that starts with the file's name.
func parseSecrets(text string) (secrets []string, err error) {
	if !strings.HasPrefix(text, "\xff\xfe") && !strings.HasPrefix(text, "\xfe\xff") {
		return splitSecrets(text)
	}
	decoded, err := textfile.Decode([]byte(text))
	if err != nil {
		return nil, fmt.Errorf("cannot be decoded: %w", err)
	}
	// A cookie of random bytes can start like UTF-16. Decoding it would silently yield
	// another secret.
	secrets, err = splitSecrets(string(decoded))
	if strings.ContainsFunc(strings.Join(secrets, ""), func(r rune) bool { return r > unicode.MaxASCII }) {
		return nil, errors.New("is encoded in UTF-16 and has a secret that is not ASCII: save it as UTF-8")
	}
	return secrets, err
}

// splitSecrets is parseSecrets for text that needs no decoding.
func splitSecrets(text string) (secrets []string, err error) {
	if utf8.ValidString(text) { // in a cookie of random bytes, a CR is data
		text = strings.ReplaceAll(text, "\r", "\n")
	}
	err = errors.New("is empty")
	for line := range strings.Lines(text) {
		// Concatenating files leaves byte order marks on later lines too.
		line = strings.TrimFunc(line, func(r rune) bool { return unicode.IsSpace(r) || r == '\ufeff' })
		switch visible := strings.TrimLeftFunc(line, invisible); {
		case strings.HasPrefix(visible, "#"):
			err = errors.New("contains only comments: a line that starts with # is never a secret")
		case visible != "":
			secrets = append(secrets, line)
		}
	}
	if len(secrets) == 0 {
		return nil, err
	}
	return secrets, nil
}

// invisible reports whether an editor may show r as blank or not at all.
func invisible(r rune) bool { return r == 0 || unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) }
