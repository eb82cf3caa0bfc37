package main

import (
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

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/command/ring"
	"github.com/clusterluck/clusterluck/internal/buildinfo"
)

// run runs the command with the process's environment and signals, and returns the exit
// code.
func run(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	e := &app.Env{Stdin: stdin, Stdout: stdout, Stderr: stderr, Getenv: os.Getenv, Environ: os.Environ(), Now: time.Now, Args: args}
	return execute(ctx, e)
}

// execute runs the command line in e, prints any error on stderr, and returns the exit
// code.
func execute(ctx context.Context, e *app.Env) int {
	root := newRoot(e)
	root.SetArgs(e.Args)
	root.SetIn(e.Stdin)
	root.SetOut(e.Stdout)
	root.SetErr(e.Stderr)
	cmd, err := root.ExecuteContextC(ctx)
	return e.Finish(ctx, cmd, err)
}

const rootLong = `Without a command, clusterluck opens an interactive shell, or runs the commands on standard input.
For the examples and flags of a command, run clusterluck help COMMAND.`

const rootExample = `  clusterluck demo                                             # watch a cluster survive a crash
  clusterluck serve --id a                                     # run a node
  clusterluck serve --id b --port 7023 --meet 127.0.0.1:7022   # run a second one that joins it
  clusterluck members                                          # list the members
  clusterluck -H 10.0.0.7:7022 status                          # query a node on another machine`

// newRoot returns the command tree. Use each tree for one command line only, since it
// retains its flag values.
func newRoot(e *app.Env) *cobra.Command {
	root := &cobra.Command{
		Use:               "clusterluck",
		Short:             "run cluster nodes, and inspect and administer running clusters",
		Long:              rootLong,
		Example:           rootExample,
		Version:           buildinfo.String(),
		SilenceErrors:     true,
		SilenceUsage:      true,
		Args:              oneLine,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error { return e.Accept(cmd) },
		RunE:              func(cmd *cobra.Command, args []string) error { return runSession(e, cmd, args) },

		SuggestionsMinimumDistance: 2,
	}
	root.SetVersionTemplate("clusterluck {{.Version}}\n")
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return cli.Usagef("%w%s", err, dashAdvice(cmd)) })
	e.AddFlags(root.PersistentFlags())
	root.SetHelpFunc(help)
	addCommands(e, root)
	ring.ConfirmDepartures(e, root)
	explainArgs(root)
	checkHelp(root)
	completeFlags(e, root)
	root.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	return root
}

// explainArgs makes cmd and its subcommands show their expected arguments when they are given
// the wrong ones.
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
		return cli.Usagef("got %s, want %s%s", got, strings.TrimSuffix(cmd.UseLine(), " [flags]"), dashAdvice(cmd))
	}
}

// dashAdvice returns the remedy for a key or a value that was taken for a flag, if that can have happened to cmd.
func dashAdvice(cmd *cobra.Command) string {
	if !strings.Contains(cmd.Use, "KEY") || cmd.ArgsLenAtDash() >= 0 {
		return ""
	}
	return "; if a key or a value begins with a dash, put -- before it, and after the flags"
}

func newVersionCommand(e *app.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "print the version, the Go version and the platform",
		Example: "  clusterluck version",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := fmt.Fprintf(e.Stdout, "clusterluck %s\n", buildinfo.Describe(cmd.Context()))
			return err
		},
	}
}
