package cli_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/cli"
)

func TestCode(t *testing.T) {
	cause := errors.New("cause")
	tests := []struct {
		name string
		err  error
		want int
	}{
		{"no error", nil, 0},
		{"any other error", cause, 1},
		{"failed", cli.Failedf("x: %w", cause), 1},
		{"usage", cli.Usagef("x: %w", cause), 2},
		{"not found", cli.NotFoundf("x: %w", cause), 5},
		{"budget", cli.BudgetFailed("x: %w", cause), 8},
		{"wrapped once more", fmt.Errorf("while: %w", cli.Usagef("x: %w", cause)), 2},
		{"interrupted, whatever it was called", cli.Usagef("x: %w", context.Canceled), 130},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := cli.Code(tt.err); got != tt.want {
				t.Errorf("Code(%v) = %d, want %d", tt.err, got, tt.want)
			}
			if tt.want != 0 && tt.want != 130 && !errors.Is(tt.err, cause) {
				t.Errorf("%v has lost its cause", tt.err)
			}
			if !strings.Contains(cli.ExitCodes, fmt.Sprintf("\n  %-5d", tt.want)) {
				t.Errorf("the table of exit codes lacks %d", tt.want)
			}
		})
	}
}

// A screen is a fake terminal that records its output.
type screen struct{ bytes.Buffer }

func (*screen) IsTerminal() bool { return true }

// Work that finishes within two seconds shows no bar. Longer work shows one with
// the time remaining, and erases it at the end.
func TestProgress(t *testing.T) {
	tests := []struct {
		name  string
		step  time.Duration
		shows bool
	}{
		{"short work", 190 * time.Millisecond, false},
		{"long work", time.Second, true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &screen{}
				p := cli.NewProgress(w, "measure", 10)
				for range 10 {
					time.Sleep(tt.step)
					p.Add(1)
				}
				p.Done()
				if got := w.Len() > 0; got != tt.shows {
					t.Fatalf("drew %q", w.String())
				}
				if tt.shows && (!strings.Contains(w.String(), "measure, 5s left") || !strings.Contains(w.String(), "50%")) {
					t.Errorf("drew %q, want the work, its share and the time left", w.String())
				}
				p.Add(1) // after the end: ignored
			})
		})
	}
}

func TestProgressDrawsOnTerminalsOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var file bytes.Buffer
		p := cli.NewProgress(&file, "measure", 2)
		time.Sleep(time.Minute)
		p.Add(1)
		p.Done()
		if file.Len() > 0 {
			t.Errorf("drew %q on a file", file.String())
		}
		cli.NewProgress(nil, "nothing", 0).Add(1)
	})
}

func TestColor(t *testing.T) {
	tests := []struct {
		name string
		w    io.Writer
		mode string
		env  map[string]string
		want bool
	}{
		{"terminal", &screen{}, "auto", nil, true},
		{"file", &bytes.Buffer{}, "auto", nil, false},
		{"NO_COLOR", &screen{}, "auto", map[string]string{"NO_COLOR": "1"}, false},
		{"dumb terminal", &screen{}, "auto", map[string]string{"TERM": "dumb"}, false},
		{"never", &screen{}, "never", nil, false},
		{"always beats all", &bytes.Buffer{}, "always", map[string]string{"NO_COLOR": "1"}, true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := cli.Color(tt.w, tt.mode, func(name string) string { return tt.env[name] }); got != tt.want {
				t.Errorf("Color = %v, want %v", got, tt.want)
			}
		})
	}
	if got := cli.Width(&bytes.Buffer{}, 77); got != 77 {
		t.Errorf("Width of no terminal = %d, want 77", got)
	}
}
