package main

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
)

// A screen is a fake terminal that calls full after a number of pages.
type screen struct {
	bytes.Buffer
	pages int
	full  context.CancelFunc
}

func (*screen) IsTerminal() bool { return true }

func (s *screen) Write(p []byte) (int, error) {
	if s.pages--; s.pages == 0 {
		s.full()
	}
	return s.Buffer.Write(p)
}

func TestTopRefreshesOnTerminal(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a := formRing(t, "a", "b")[0]
		ctx, cancel := context.WithCancel(t.Context())
		s := &screen{pages: 3, full: cancel}
		e := &app.Env{Stdin: strings.NewReader(""), Stdout: s, Stderr: io.Discard, Now: time.Now, Network: loopback, Getenv: func(string) string { return "" }}
		e.Args = append(to(a), "top", "--interval", "100ms")
		if code := execute(ctx, e); code != cli.ExitInterrupted || strings.Count(s.String(), "SERVER") != 3 {
			t.Errorf("top exits %d after\n%q", code, s)
		}
	})
}
