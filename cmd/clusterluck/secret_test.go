package main

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/textfile/textfiletest"
	"github.com/clusterluck/clusterluck/transport"
)

const comment = "# rotated by ops, do not edit"

func secretFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestSecretFilesSkipComments(t *testing.T) {
	const secret = "0123456789abcdef"
	for name, text := range map[string]string{
		"comment first":         comment + "\n" + secret + "\n",
		"comment last":          secret + "\n" + comment,
		"indented":              " \t" + comment + "\n\u00a0" + comment + "\n" + secret,
		"CRLF":                  comment + "\r\n\r\n" + secret + "\r\n",
		"CR":                    comment + "\r" + secret + "\r",
		"BOM":                   "\ufeff" + secret + "\n",
		"BOM before a comment":  "\ufeff " + comment + "\n" + secret,
		"files joined with cat": comment + "\n\ufeff" + comment + "\n\ufeff" + secret,
		"zero-width space":      "\u200b" + comment + "\n" + secret,
		"comment in Latin-1":    "# g\xe9n\xe9r\xe9 par les op\xe9rateurs\n" + secret,
	} {
		path := secretFile(t, text)
		if got, _, err := readCookies(path); err != nil || len(got) != 1 || got[0] != secret {
			t.Errorf("%s: cookies %q, error %v", name, got, err)
		}
		if got, err := readToken(path); err != nil || got != secret {
			t.Errorf("%s: token %q, error %v", name, got, err)
		}
	}
	// These are secrets that clusters may already use.
	for _, cookie := range []string{"a passphrase with a # in it", "\x01\xfe\r\x00 bytes from /dev/urandom"} {
		if got, err := readCookie(secretFile(t, cookie+"\n")); err != nil || got != cookie {
			t.Errorf("cookie %q was read as %q, error %v", cookie, got, err)
		}
	}
}

func TestUnusableSecretFilesNameTheCause(t *testing.T) {
	utf16 := strings.Join(strings.Split(comment+"\r\n", ""), "\x00") + "\x00"
	for text, want := range map[string]string{
		"\ufeff" + comment + "\r\n\r\n": "only comments",
		"\ufeff\n":                      "is empty",
		"\xff\xfe" + utf16:              "only comments",
		"\xfe\xff\x00" + utf16:          "truncated UTF-16",
		"\xff\xfe\x9c\x41\x07\x88":      "not ASCII", // random bytes
	} {
		path := secretFile(t, text)
		_, tokenErr := readToken(path)
		_, idErr := cookieID(path)
		for _, err := range []error{tokenErr, idErr} {
			if cli.Code(err) != cli.ExitUsage || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: error %v, want %q", text, err, want)
			}
		}
		_, stderr, code := command(t, "", "--cookie-file", path, "cookie", "derive", "--role", "admin")
		if code != cli.ExitUsage || !strings.Contains(stderr, want) {
			t.Errorf("%q: derive exits %d and says %q, want %q", text, code, stderr, want)
		}
	}
}

// dialFunc is a network that only dials.
type dialFunc func(context.Context) error

func (f dialFunc) Dial(ctx context.Context, _ string) (net.Conn, error) { return nil, f(ctx) }
func (dialFunc) Listen(string) (net.Listener, error)                    { return nil, errors.ErrUnsupported }

type writeFunc func([]byte)

func (f writeFunc) Write(p []byte) (int, error) { f(p); return len(p), nil }

// The note about --key is written just before the cookie is stretched, so a timeout that
// starts after the stretching also starts after the note.
func TestStretchingDoesNotCountAgainstTheTimeout(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	for name, args := range map[string][]string{"command": {"status"}, "wait": {"wait", "--agree"}, "session": nil} {
		var noted, deadline time.Time
		ctx, cancel := context.WithCancel(t.Context())
		e := &env{
			args: append(args, "--key", "a typed cookie of some length", "--timeout", "3s"), now: time.Now,
			stdin: strings.NewReader("ping\n"), stdout: io.Discard, getenv: func(string) string { return "" },
			stderr: writeFunc(func(p []byte) {
				if strings.Contains(string(p), "--key exposes") {
					noted = time.Now()
				}
			}),
			network: dialFunc(func(ctx context.Context) error {
				deadline, _ = ctx.Deadline()
				cancel()
				return context.Canceled
			}),
		}
		e.run(ctx)
		cancel()
		if noted.IsZero() || deadline.Before(noted.Add(3*time.Second)) {
			t.Errorf("%s: stretching began at %v, and the timeout of 3s ends at %v", name, noted, deadline)
		}
	}
}

func TestDialFailuresAreExplained(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	for _, tt := range []struct {
		err  error
		code int
		says string
	}{
		{os.NewSyscallError("connectex", syscall.Errno(10061)), cli.ExitUnreachable, "no node is listening"},
		{transport.ErrRefused, cli.ExitRefused, "forwarder"},
	} {
		var stderr strings.Builder
		e := &env{
			args: []string{"status", "--cookie-file", cookieFile(t)}, now: time.Now, getenv: func(string) string { return "" },
			stdin: strings.NewReader(""), stdout: io.Discard, stderr: &stderr,
			network: dialFunc(func(context.Context) error { return tt.err }),
		}
		if code := e.run(t.Context()); code != tt.code || !strings.Contains(stderr.String(), tt.says) {
			t.Errorf("%v: exits %d and says %q, want %d and %q", tt.err, code, &stderr, tt.code, tt.says)
		}
	}
}

// The initial version took a byte order mark, and the bytes of UTF-16, as part of the cookie.
func TestNodesAcceptTheUndecodedCookie(t *testing.T) {
	for _, tt := range []struct{ text, old string }{
		{"\ufeff" + cookie + "\r\n", "\ufeff" + cookie},
		{textfiletest.UTF16(binary.LittleEndian, "\ufeff"+cookie+"\r\n"), textfiletest.UTF16(binary.LittleEndian, "\ufeff"+cookie+"\r")},
		{textfiletest.UTF16(binary.BigEndian, "\ufeff"+cookie+"\n"), textfiletest.UTF16(binary.BigEndian, "\ufeff"+cookie) + "\x00"},
		{cookie + "\r\n", ""},
		// A comment or a blank line must never become a secret.
		{"\ufeff" + comment + "\n" + cookie, ""},
		{"\ufeff# " + cookie + "\n" + cookie, ""},
		{"\ufeff\n" + cookie, ""},
		{textfiletest.UTF16(binary.LittleEndian, "\ufeff"+comment+"\n"+cookie), ""},
	} {
		var stderr strings.Builder
		e := &env{stderr: &stderr}
		e.target.cookieFile = secretFile(t, tt.text)
		want := []string{cookie}
		if tt.old != "" {
			want = append(want, tt.old)
		}
		got, err := e.ownCookies()
		if err != nil || !slices.Equal(got, want) || strings.Contains(stderr.String(), "byte order mark") != (tt.old != "") {
			t.Errorf("%q: got %q, error %v and note %q, want %q", tt.text, got, err, &stderr, want)
		}
	}
}
