//go:build unix

package proc_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv/proc"
)

func TestOutputOutlastsTheProcess(t *testing.T) {
	p := proc.New(t, exec.Command("sh", "-c", `read word; echo "$word"; echo second >&2; exit 3`))
	fmt.Fprintln(p.Input, "first")
	for _, want := range []string{"first", "second"} {
		if err := p.Wait(); err == nil {
			t.Error("Wait returned no error for the exit code 3")
		}
		if got := p.Line(t); got != want {
			t.Errorf("got the line %q, want %q", got, want)
		}
	}
}

func TestAwaitReportsAnExitWithTheOutput(t *testing.T) {
	p := proc.New(t, exec.Command("sh", "-c", "echo no such table; read word"))
	p.Match(t, "table\n")
	p.Kill()
	err := p.Await(func(context.Context) error { return io.EOF })
	if !errors.Is(err, io.EOF) || !strings.Contains(err.Error(), "no such table") {
		t.Errorf("got error %v, want that of the probe, with the output", err)
	}
}
