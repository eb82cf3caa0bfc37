package nodeconf

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/transport"
)

const (
	secretFileMax = 1 // MiB of a cookie or token file
	tokenMin      = 16
	tokenChars    = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~+/=" // RFC 6750, section 2.1
)

// ReadSecrets returns the secrets in a cookie or token file, at least one, and the file's
// undecoded contents. Each line is a secret, unless it is blank or starts with #.
func ReadSecrets(path string) ([]string, []byte, error) {
	data, err := readFile(path, secretFileMax)
	if err != nil {
		return nil, nil, err
	}
	secrets, err := parseSecrets(data)
	if err != nil {
		return nil, nil, fmt.Errorf("%s %w", path, err)
	}
	return secrets, data, nil
}

// ReadToken returns the HTTP bearer token in a file.
func ReadToken(path string) (string, error) {
	lines, _, err := ReadSecrets(path)
	switch {
	case errors.As(err, new(*fs.PathError)):
		return "", err
	case err != nil:
		return "", fmt.Errorf("%w; a token needs at least %d characters", err, tokenMin)
	case len(lines) > 1 || strings.Trim(lines[0], tokenChars) != "":
		return "", fmt.Errorf("%s must contain a single token of letters, digits and -._~+/=", path)
	case len(lines[0]) < tokenMin:
		return "", fmt.Errorf("%s has %d characters: a token needs at least %d", path, len(lines[0]), tokenMin)
	}
	return lines[0], nil
}

// CheckNodeCookies rejects the derived cookies, which are only for clients.
func CheckNodeCookies(cookies []string) error {
	for _, cookie := range cookies {
		if strings.HasPrefix(cookie, "clk1-observer-") || strings.HasPrefix(cookie, "clk1-admin-") {
			return errors.New("a derived observer or admin cookie cannot run a node: use the same cookie as the other nodes")
		}
	}
	return nil
}

// DefaultCookieFile returns the path of the cookie that nodes and commands use if they are given none.
func DefaultCookieFile() (string, error) {
	dir, err := os.UserConfigDir()
	if err != nil {
		return "", fmt.Errorf("no config directory: %w", err)
	}
	return filepath.Join(dir, "clusterluck", "cookie"), nil
}

// CreateCookie writes a new cookie to a file that only its owner can read. If the file exists,
// it changes nothing and reports false. Several processes may call it at once.
func CreateCookie(path string) (created bool, err error) {
	if _, err := os.Lstat(path); err == nil {
		return false, nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return false, explain(err)
	}

	// The file gets its name once it is complete, so that another process never reads it empty.
	temp := path + "." + rand.Text()
	defer func() { _ = os.Remove(temp) }()
	if written, _ := writeCookie(temp); written && os.Link(temp, path) == nil {
		return true, nil
	}
	return writeCookie(path) // another process was first, or the file system has no hard links
}

// writeCookie is like CreateCookie, but the file is briefly empty.
func writeCookie(path string) (created bool, err error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return false, nil
	} else if err != nil {
		return false, explain(err)
	}
	_, err = f.WriteString(transport.NewCookie() + "\n")
	err = errors.Join(err, f.Close())
	return err == nil, err
}

// parseSecrets returns the trimmed lines of a cookie or token file, except blank lines and
// comments. If there are none, the error completes a sentence that starts with the file's name.
func parseSecrets(data []byte) (secrets []string, err error) {
	text, err := decode(data)
	if err != nil {
		return nil, fmt.Errorf("cannot be decoded: %w", err)
	}
	// A cookie of random bytes can start like UTF-16, and so does UTF-32. Decoding it would silently
	// yield another secret.
	secrets, err = splitSecrets(text)
	wide := text != strings.TrimPrefix(string(data), "\ufeff")
	if wide && strings.ContainsFunc(strings.Join(secrets, ""), func(r rune) bool { return r == 0 || r > unicode.MaxASCII }) {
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
