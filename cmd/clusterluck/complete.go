package main

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/command/access"
)

// choices lists the valid values of enumerated flags.
var choices = map[string][]string{
	"color":      {"auto", "always", "never"},
	"layout":     {"v1", "clusterluck"},
	"log-format": {"text", "json"},
	"output":     {string(cli.JSON), string(cli.Table), string(cli.NDJSON)},
	"role":       {"observer", "admin"},
}

// completeFlags registers the completion of flag values. It does so only for a completion
// request, because cobra keeps the registrations for the life of the process.
func completeFlags(e *app.Env, cmd *cobra.Command) {
	if len(e.Args) == 0 || !strings.HasPrefix(e.Args[0], cobra.ShellCompRequestCmd) {
		return
	}
	for _, sub := range cmd.Commands() {
		completeFlags(e, sub)
	}
	complete := func(f *pflag.Flag) {
		values := cobra.NoFileCompletions
		switch kind, _ := pflag.UnquoteUsage(f); {
		case choices[f.Name] != nil:
			values = cobra.FixedCompletions(choices[f.Name], cobra.ShellCompDirectiveNoFileComp)
		case f.Name == "context":
			values = access.CompleteContext(e)
		case kind == "file" || kind == "folder":
			values = app.CompleteFile
		}
		_ = cmd.RegisterFlagCompletionFunc(f.Name, values) // cannot fail: the flag exists and is not yet registered
	}
	cmd.LocalNonPersistentFlags().VisitAll(complete)
	cmd.PersistentFlags().VisitAll(complete)
}
