package app

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/membership/nodeconf"
)

// ReadCookie returns the first cookie in a file, which is the one to dial with.
func ReadCookie(path string) (string, error) {
	cookies, _, err := nodeconf.ReadSecrets(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "", cli.Errorf(cli.ExitNotFound, "no cookie: %w; run clusterluck serve on this machine first, or set --cookie-file", err)
	case errors.Is(err, fs.ErrPermission):
		return "", cli.Usagef("cookie: %w", err)
	case err != nil:
		return "", cli.Usagef("cookie: %w; clusterluck cookie new generates a cookie", err)
	}
	return cookies[0], nil
}

// WriteNew creates a file that only its owner can read. It fails if the file exists.
func WriteNew(path, text string) error {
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

// ExplainCookie adds advice to the error for a cookie that is too short.
func ExplainCookie(err error) error {
	if err == nil || !strings.Contains(err.Error(), "weak cookie") {
		return err
	}
	return cli.Usagef("a cookie has fewer than 16 characters: generate one with clusterluck cookie new, or set --allow-weak-cookie")
}
