package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
	"github.com/clusterluck/clusterluck/internal/buildinfo"
	"github.com/clusterluck/clusterluck/internal/textfile"
	"github.com/clusterluck/clusterluck/transport"
)

// An env is what a command may touch of the world outside, and what all commands know.
type env struct {
	stdin          io.Reader
	stdout, stderr io.Writer
	getenv         func(string) string
	now            func() time.Time

	args     []string
	color    string // --color: auto, always or never
	config   string // --config
	context  string // --context
	finder   settings.Finder
	started  bool // flags and arguments were accepted
	target   target
	observer bool // the connection has the read-only role
	// question asks the person of an interactive session, nil elsewhere.
	question func(ctx context.Context, prompt string) (string, error)
	links    *links            // of a session; nil: each command connects for itself
	network  transport.Network // nil: TCP
}

// run is the whole command. It returns the exit code.
func run(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	e := &env{stdin: stdin, stdout: stdout, stderr: stderr, getenv: os.Getenv, now: time.Now, args: args}
	return e.run(ctx)
}

// run executes the command line and prints the error, if any, on stderr.
func (e *env) run(ctx context.Context) int {
	root := newRoot(e)
	root.SetArgs(e.args)
	root.SetIn(e.stdin)
	root.SetOut(e.stdout)
	root.SetErr(e.stderr)
	cmd, err := root.ExecuteContextC(ctx)
	return e.finish(ctx, cmd, err)
}

// finish turns the error of a command into its message and exit code.
func (e *env) finish(ctx context.Context, cmd *cobra.Command, err error) int {
	err = e.plain(err)
	code := cli.Code(err)
	switch {
	case err == nil:
		return cli.ExitOK
	case ctx.Err() != nil:
		fmt.Fprintln(e.stderr, "clusterluck: interrupted")
		return cli.ExitInterrupted
	case errors.As(err, new(*printedError)):
		return code
	case !e.started && code == cli.ExitFailed:
		code = cli.ExitUsage // cobra's own errors are about the command line
	}
	lines := messageLines(err)
	if !e.started { // no node has contributed to the text, and cobra's suggestions span lines
		lines = strings.Split(strings.TrimSpace(err.Error()), "\n")
	}
	for i, line := range lines {
		lines[i] = cli.Message(textfile.Shorten(line))
	}
	fmt.Fprintf(e.stderr, "clusterluck: %s\n", strings.Join(lines, "\n"))
	if code == cli.ExitUsage {
		fmt.Fprintf(e.stderr, "clusterluck: see %s --help\n", cmd.CommandPath())
	}
	return code
}

// messageLines returns the text of err, with one element for each error that errors.Join has
// combined. Any other line break may come from a node or a handler, and must be escaped.
func messageLines(err error) (lines []string) {
	text := strings.TrimSpace(err.Error())
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, part := range joined.Unwrap() {
			lines = append(lines, messageLines(part)...)
		}
	}
	if strings.Join(lines, "\n") != text {
		return []string{text}
	}
	return lines
}

// note writes a remark for a person on stderr, where no program reads it.
func (e *env) note(format string, args ...any) {
	fmt.Fprintf(e.stderr, "clusterluck: %s\n", cli.Message(textfile.Shorten(fmt.Sprintf(format, args...))))
}

const rootLong = `Without a command, clusterluck opens an interactive shell, or runs the commands on standard input.
For the examples and flags of a command, run clusterluck help COMMAND.`

const rootExample = `  clusterluck demo                                             # watch a cluster survive a crash
  clusterluck serve --id a                                     # run a node
  clusterluck serve --id b --port 7023 --meet 127.0.0.1:7022   # run a second one that joins it
  clusterluck members                                          # list the members
  clusterluck -H 10.0.0.7:7022 status                          # query a node on another machine`

// newRoot returns the command tree. A tree serves one command line: one that is used
// again remembers its flags.
func newRoot(e *env) *cobra.Command {
	root := &cobra.Command{
		Use:               "clusterluck",
		Short:             "run cluster nodes, and inspect and administer running clusters",
		Long:              rootLong,
		Example:           rootExample,
		Version:           buildinfo.String(),
		SilenceErrors:     true,
		SilenceUsage:      true,
		Args:              oneLine,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error { return e.accept(cmd) },
		RunE:              e.session,

		SuggestionsMinimumDistance: 2,
	}
	root.SetVersionTemplate("clusterluck {{.Version}}\n")
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return cli.Usagef("%w", err) })
	flags := root.PersistentFlags()
	flags.StringVar(&e.color, "color", "auto", "when to use color: auto, always or never")
	flags.StringVar(&e.config, "config", "", "config `file`, in JSON (default clusterluck/config.json in the user's config directory)")
	flags.StringVar(&e.context, "context", "", "`name` of the context to use")
	e.target.flags(flags)
	root.SetHelpFunc(help)
	addCommands(e, root)
	e.guard(root)
	explainArgs(root)
	checkHelp(root)
	e.completeFlags(root)
	root.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	return root
}

// explainArgs has commands that are given other arguments than they take say which these are.
func explainArgs(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		explainArgs(sub)
	}
	accept := cmd.Args
	if accept == nil || cmd.HasSubCommands() {
		return
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		err := accept(cmd, args)
		if err == nil || errors.As(err, new(*cli.ExitError)) {
			return err
		}
		got := "no argument"
		if len(args) > 0 {
			got = fmt.Sprintf("%q", args)
		}
		return cli.Usagef("got %s, want %s", got, strings.TrimSuffix(cmd.UseLine(), " [flags]"))
	}
}

// accept fills the flags that the command line left out.
func (e *env) accept(cmd *cobra.Command) error {
	file, err := e.readConfig()
	if err != nil {
		return err
	}
	e.finder = e.finderOf(cmd, file)
	if err := fill(&e.finder, cmd.Flags()); err != nil {
		return err
	}
	for _, key := range file.Unknown(cmd.Root()) {
		e.note("%s: %q is neither a flag nor a command section", file.Path, key)
	}
	if err := errors.Join(e.checkColor(), e.target.settle(e.finder.Origins)); err != nil {
		return err
	}
	e.started = true
	return nil
}

// fill sets the flags that the command line left out, and reconciles the flags that overlap.
func fill(f *settings.Finder, flags *pflag.FlagSet) error {
	err := f.Fill(flags)
	if err == nil {
		err = cmp.Or(f.SplitPort(flags, "hostname"), f.SplitPort(flags, "host"),
			f.Alias(flags, "replicas", "pfactor"), f.Alias(flags, "default-weight", "rfactor"))
	}
	if err != nil {
		return cli.Usagef("%w", err)
	}
	return nil
}

// finderOf returns what fills the flags of a command.
func (e *env) finderOf(cmd *cobra.Command, file *settings.Config) settings.Finder {
	return settings.Finder{
		Getenv: e.getenv, Config: file, Context: cmp.Or(e.context, e.getenv(settings.EnvName("context"))), Section: cmd.Name(),
		Here: cmd.Name() == "serve",
	}
}

func (e *env) checkColor() error {
	switch e.color {
	case "auto", "always", "never":
		return nil
	}
	return cli.Usagef("--color %q: use auto, always or never", e.color)
}

func newVersionCommand(e *env) *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "print the version, the Go version and the platform",
		Example: "  clusterluck version",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := fmt.Fprintf(e.stdout, "clusterluck %s\n", buildinfo.Describe(cmd.Context()))
			return err
		},
	}
}
