package main

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/testenv"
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

func TestUnusableSecretFilesNameTheCause(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a := node(t, "a")
		utf16 := strings.Join(strings.Split(comment+"\r\n", ""), "\x00") + "\x00"
		for text, want := range map[string]string{
			"\ufeff" + comment + "\r\n\r\n": "only comments",
			"\ufeff\n":                      "is empty",
			"\xff\xfe" + utf16:              "only comments",
			"\xfe\xff\x00" + utf16:          "not ASCII", // truncated
			"\xff\xfe\x00\x00k\x00\x00\x00": "not ASCII", // UTF-32
			"\xff\xfe\x9c\x41\x07\x88":      "not ASCII", // random bytes
		} {
			path := secretFile(t, text)
			for _, args := range [][]string{
				{"serve", "-p", "0", "-a", cookie, "--http", "127.0.0.1:0", "--http-token-file", path},
				append(to(a), "cookie", "rotate", path),
				{"--cookie-file", path, "cookie", "derive", "--role", "admin"},
			} {
				if _, stderr, code := command(t, "", args...); code != cli.ExitUsage || !strings.Contains(stderr, want) {
					t.Errorf("%q: %q exits %d and prints %q, want %q", text, args, code, stderr, want)
				}
			}
		}
	})
}

// dialFunc is a network that only dials.
type dialFunc func(context.Context) error

func (f dialFunc) Dial(ctx context.Context, _ string) (net.Conn, error) { return nil, f(ctx) }

func (dialFunc) Listen(string) (net.Listener, error) { return nil, errors.ErrUnsupported }

type writeFunc func([]byte)

func (f writeFunc) Write(p []byte) (int, error) { f(p); return len(p), nil }

// The note about --key is written just before the cookie is stretched, so a timeout that
// starts after the stretching also starts after the note.
func TestStretchingDoesNotCountAgainstTheTimeout(t *testing.T) {
	testenv.NewHome(t).Use(t)
	for name, args := range map[string][]string{"command": {"status"}, "wait": {"wait", "--agree"}, "session": nil} {
		var noted, deadline time.Time
		ctx, cancel := context.WithCancel(t.Context())
		e := &app.Env{
			Args: append(args, "--key", "a typed cookie of some length", "--timeout", "3s"), Now: time.Now,
			Stdin: strings.NewReader("ping\n"), Stdout: io.Discard, Getenv: func(string) string { return "" },
			Stderr: writeFunc(func(p []byte) {
				if strings.Contains(string(p), "--key exposes") {
					noted = time.Now()
				}
			}),
			Network: dialFunc(func(ctx context.Context) error {
				deadline, _ = ctx.Deadline()
				cancel()
				return context.Canceled
			}),
		}
		execute(ctx, e)
		cancel()
		if noted.IsZero() || deadline.Before(noted.Add(3*time.Second)) {
			t.Errorf("%s: stretching began at %v, and the timeout of 3s ends at %v", name, noted, deadline)
		}
	}
}

func TestDialFailuresAreExplained(t *testing.T) {
	testenv.NewHome(t).Use(t)
	for _, tt := range []struct {
		err  error
		code int
		says string
	}{
		{os.NewSyscallError("connectex", syscall.Errno(10061)), cli.ExitUnreachable, "no node is listening"},
		{transport.ErrRefused, cli.ExitRefused, "forwarder"},
	} {
		var stderr strings.Builder
		e := &app.Env{
			Args: []string{"status", "--cookie-file", cookieFile(t)}, Now: time.Now, Getenv: func(string) string { return "" },
			Stdin: strings.NewReader(""), Stdout: io.Discard, Stderr: &stderr,
			Network: dialFunc(func(context.Context) error { return tt.err }),
		}
		if code := execute(t.Context(), e); code != tt.code || !strings.Contains(stderr.String(), tt.says) {
			t.Errorf("%v: exits %d and prints %q, want %d and %q", tt.err, code, &stderr, tt.code, tt.says)
		}
	}
}
