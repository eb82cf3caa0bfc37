package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/cli"
)

// helpWidth is the column at which flag descriptions wrap.
const helpWidth = 100

const precedenceHelp = `Flags can also be set in the environment or in a JSON config file, for one command or
for all. In order of precedence: the command line, RINGBENCH_<COMMAND>_<FLAG> (with
"_" for "-"), the command's section of the file, RINGBENCH_<FLAG>, and the top level
of the file, as in {"seed": 7, "run": {"nodes": [10]}}. A command ignores a global
value that is invalid for it. Output files, verify --count, and clock's --only and
--budget can be set only per command. The config file is --config, RINGBENCH_CONFIG,
or ringbench/config.json in the user's config directory.`

// help prints a command's purpose, which is the first paragraph of its Long text,
// then its examples, usage and flags, and then the rest of the Long text. Only the
// root command lists the precedence of settings and the exit codes.
func help(cmd *cobra.Command, _ []string) {
	purpose, details, _ := strings.Cut(strings.TrimSpace(cmd.Long), "\n\n")
	if purpose == "" {
		purpose = cmd.Short
	}
	parts := []string{purpose}
	section := func(title, text string) {
		if text = strings.TrimRight(text, " \n"); text != "" {
			parts = append(parts, title+text)
		}
	}
	usage := cmd.UseLine()
	var commands strings.Builder
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			usage = cmd.CommandPath() + " COMMAND [flags]"
			fmt.Fprintf(&commands, "  %-*s %s\n", sub.NamePadding(), sub.Name(), sub.Short)
		}
	}
	section("Examples:\n", cmd.Example)
	section("Usage:\n  ", usage)
	section("Commands:\n", commands.String())
	section("Flags:\n", flagUsages(cmd.LocalFlags()))
	section("Global Flags:\n", flagUsages(cmd.InheritedFlags()))
	section("", details)
	if cmd.HasParent() {
		section("", `See "ringbench --help" for config files, environment variables and exit codes.`)
	} else {
		section("", `See "ringbench COMMAND --help" for the flags of a command.`)
		section("", precedenceHelp)
		section("", cli.ExitCodes)
	}
	fmt.Fprintln(cmd.OutOrStdout(), strings.Join(parts, "\n\n"))
}

// flagUsages describes some flags, and shows a switch without the suffix [=true|false].
func flagUsages(flags *pflag.FlagSet) string {
	shown := pflag.FlagSet{SortFlags: flags.SortFlags}
	flags.VisitAll(func(f *pflag.Flag) {
		plain := *f
		if f.Value.Type() == "bool" {
			plain.Value = plainSwitch{f.Value}
		}
		shown.AddFlag(&plain)
	})
	return shown.FlagUsagesWrapped(helpWidth)
}

// A plainSwitch hides the method IsBoolFlag, for which pflag adds the suffix. Removing that from the text would leave
// the descriptions aligned and wrapped for it.
type plainSwitch struct{ pflag.Value }
