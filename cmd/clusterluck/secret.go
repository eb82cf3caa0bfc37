package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/membership/nodeconf"
)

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

// readCookies is nodeconf.ReadSecrets with the command's exit codes and advice.
func readCookies(path string) ([]string, []byte, error) {
	cookies, data, err := nodeconf.ReadSecrets(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil, cli.Errorf(cli.ExitNotFound, "no cookie: %w; run clusterluck serve on this machine first, or set --cookie-file", err)
	case err != nil:
		return nil, nil, cli.Usagef("cookie: %w; clusterluck cookie new generates a cookie", err)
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
	token, err := nodeconf.ReadToken(path)
	if err != nil {
		return "", cli.Usagef("--http-token-file: %w", err)
	}
	return token, nil
}

// writeNew creates a file that only its owner can read. It fails if the file exists.
func writeNew(path, text string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}
