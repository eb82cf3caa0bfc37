package app

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
)

// YesFlag adds --yes to a command that asks for confirmation.
func YesFlag(flags *pflag.FlagSet) *bool {
	return flags.Bool("yes", false, "skip the confirmation prompt")
}

// Confirm asks the user to confirm an action. If stdin is not a terminal, it requires --yes.
func (e *Env) Confirm(ctx context.Context, yes bool, question string) error {
	if yes {
		return nil
	}
	if !cli.IsTerminal(e.Stdin) {
		return cli.Usagef("%s? Cannot prompt because stdin is not a terminal: add --yes", question)
	}
	read := e.Question
	if read == nil {
		read = e.readLine
	}
	text, _ := read(ctx, question+"? [y/N] ") // Ctrl-C counts as no
	if text = strings.ToLower(strings.TrimSpace(text)); text == "y" || text == "yes" {
		return nil
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return cli.Errorf(cli.ExitFailed, "not confirmed: nothing was changed")
}

// readLine prints a prompt and reads a line from stdin. If ctx ends first, it abandons the
// read, since the process is about to exit.
func (e *Env) readLine(ctx context.Context, prompt string) (string, error) {
	fmt.Fprint(e.Stderr, prompt)
	answer := make(chan string, 1)
	go func() { answer <- e.readAnswer() }()
	select {
	case text := <-answer:
		return text, nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// readAnswer reads one line without buffering, so that it consumes no later input.
func (e *Env) readAnswer() string {
	var line []byte
	for b := make([]byte, 1); ; {
		if n, err := e.Stdin.Read(b); n == 0 && err != nil || n == 1 && (b[0] == '\n' || b[0] == '\r') {
			return string(line)
		} else if n == 1 {
			line = append(line, b[0])
		}
	}
}
