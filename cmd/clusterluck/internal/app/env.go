package app

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
	"github.com/clusterluck/clusterluck/internal/textfile"
	"github.com/clusterluck/clusterluck/transport"
)

// OtherForm is the annotation that holds a command's second usage line.
const OtherForm = "other form"

// An Env holds the streams, the clock and the global flags of one command line. Commands use it
// instead of the process's own, so that a session or a test can run many of them.
type Env struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Getenv         func(string) string
	Environ        []string // "NAME=value"; only searched for unknown names
	Now            func() time.Time
	Args           []string          // the command line, without the program's name
	Network        transport.Network // nil for TCP

	Color       string // --color: auto, always or never
	ConfigPath  string // --config
	ContextName string // --context
	Target      Target // the connection flags

	Finder  settings.Finder // records the source of each flag's value
	Started bool            // the flags and arguments were accepted

	// Question prompts the user of an interactive session. It is nil elsewhere.
	Question func(ctx context.Context, prompt string) (string, error)
	// Links holds the connections of a session. If it is nil, each command has its own.
	Links *Links

	observer      bool // the connection has the read-only role
	storeSuffices bool // the running request needs no instance; see OrInStore
}

// AddFlags defines the flags that all commands have.
func (e *Env) AddFlags(flags *pflag.FlagSet) {
	flags.StringVar(&e.Color, "color", "auto", "when to use color: auto, always or never")
	flags.StringVar(&e.ConfigPath, "config", "", "config `file`, in JSON (default clusterluck/config.json in the user's config directory)")
	flags.StringVar(&e.ContextName, "context", "", "`name` of the context to use")
	e.Target.Flags(flags)
}

// Note writes a remark for the user to standard error.
func (e *Env) Note(format string, args ...any) {
	fmt.Fprintf(e.Stderr, "clusterluck: %s\n", e.printable(fmt.Sprintf(format, args...)))
}

// printable prepares one line for standard error.
func (e *Env) printable(line string) string { return cli.Message(textfile.Shorten(e.redact(line))) }

// Red returns text in red, if color is enabled.
func (e *Env) Red(text string) string {
	if cli.Color(e.Stdout, e.Color, e.Getenv) {
		return cli.Red(text)
	}
	return text
}

// Ago formats the time since t.
func (e *Env) Ago(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	d := max(e.Now().Sub(t), 0)
	switch {
	case d < time.Second:
		return "just now"
	case d < 2*time.Minute:
		return fmt.Sprintf("%ds ago", int(d.Seconds()))
	case d < 2*time.Hour:
		return fmt.Sprintf("%dm ago", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh ago", int(d.Hours()))
	}
	return fmt.Sprintf("%dd ago", int(d.Hours()/24))
}
