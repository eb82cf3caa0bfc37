package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
)

// yesFlag adds --yes to a command that asks before it does something.
func yesFlag(flags *pflag.FlagSet) *bool {
	return flags.Bool("yes", false, "skip the confirmation prompt")
}

// guard has a person confirm the commands that take nodes out of the ring. Scripts need no
// --yes for these: those of the original have none.
func (e *env) guard(root *cobra.Command) {
	for _, cmd := range root.Commands() {
		what := ""
		switch cmd.Name() {
		case "leave":
			what = "make the node at %s leave its ring and reassign its keys"
		case "remove", "mremove":
			what = "remove these nodes from the ring of the node at %s and reassign their keys"
		default:
			continue
		}
		yes, run := yesFlag(cmd.Flags()), cmd.RunE
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			if cli.IsTerminal(e.stdin) {
				if err := e.confirm(cmd.Context(), *yes, fmt.Sprintf(what, e.target.addr())); err != nil {
					return err
				}
			}
			return run(cmd, args)
		}
	}
}

// confirm has a person agree to something. Where nobody can be asked, --yes must have been
// given.
func (e *env) confirm(ctx context.Context, yes bool, question string) error {
	if yes {
		return nil
	}
	if !cli.IsTerminal(e.stdin) {
		return cli.Usagef("%s? Cannot prompt because stdin is not a terminal: add --yes", question)
	}
	read := e.question
	if read == nil {
		read = e.readLine
	}
	text, _ := read(ctx, question+"? [y/N] ") // Ctrl-C says no, too
	if text = strings.ToLower(strings.TrimSpace(text)); text == "y" || text == "yes" {
		return nil
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return cli.Errorf(cli.ExitFailed, "not confirmed: nothing was changed")
}

// readLine reads a line of stdin after a prompt. If ctx ends first the process is about to.
func (e *env) readLine(ctx context.Context, prompt string) (string, error) {
	fmt.Fprint(e.stderr, prompt)
	answer := make(chan string, 1)
	go func() { answer <- e.readAnswer() }()
	select {
	case text := <-answer:
		return text, nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// readAnswer reads a line byte by byte: what follows it is for others.
func (e *env) readAnswer() string {
	var line []byte
	for b := make([]byte, 1); ; {
		if n, err := e.stdin.Read(b); n == 0 && err != nil || n == 1 && (b[0] == '\n' || b[0] == '\r') {
			return string(line)
		} else if n == 1 {
			line = append(line, b[0])
		}
	}
}
