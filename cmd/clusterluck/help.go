package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
)

// helpWidth is the column at which flag descriptions wrap.
const helpWidth = 100

// settingsHelp precedes the exit codes at the end of the top-level help.
const settingsHelp = `Settings:
  Each flag can also be set in the environment, as CLUSTERLUCK_<FLAG> with "_" for "-", or in a
  JSON config file: {"hostname": "10.0.0.7:7023", "serve": {"weight": 5}}. In order of precedence:
  the command line, the environment, the command's section of the file, that of its parent (such as
  entity or store), the top level of the file, and the context.
  clusterluck config show --origin shows the source of each value.
`

// builtinExamples has the examples of the commands that cobra adds, by command name.
var builtinExamples = map[string]string{
	"help":       "  clusterluck help serve\n  clusterluck help plan remove",
	"completion": "  source <(clusterluck completion bash)",
	"bash":       "  source <(clusterluck completion bash)",
	"zsh":        "  source <(clusterluck completion zsh)",
	"fish":       "  clusterluck completion fish | source",
	"powershell": "  clusterluck completion powershell | Out-String | Invoke-Expression",
}

// help prints a command's purpose, examples, usage, details, subcommands and flags.
func help(cmd *cobra.Command, _ []string) {
	w := cmd.OutOrStdout()
	if cmd.Hidden { // it has no purpose or examples to show
		fmt.Fprintf(w, "Usage:\n  %s\n\nFlags:\n%s", cmd.UseLine(), flagUsages(cmd.Flags()))
		return
	}
	fmt.Fprintf(w, "%s%s.\n", strings.ToUpper(cmd.Short[:1]), cmd.Short[1:])
	fmt.Fprintf(w, "\nExamples:\n%s%s\n", cmd.Example, builtinExamples[cmd.Name()])
	fmt.Fprint(w, "\nUsage:\n")
	form := cmd.Annotations[app.OtherForm]
	if cmd.HasAvailableSubCommands() && form == "" {
		fmt.Fprintf(w, "  %s COMMAND [flags]\n", cmd.CommandPath())
	} else {
		fmt.Fprintf(w, "  %s\n", cmd.UseLine())
	}
	if form != "" {
		fmt.Fprintf(w, "  clusterluck %s [flags]\n", form)
	}
	if len(cmd.Aliases) > 0 {
		fmt.Fprintf(w, "\nAliases:\n  %s\n", cmd.NameAndAliases())
	}
	if cmd.Long != "" {
		fmt.Fprintf(w, "\n%s\n", strings.TrimSpace(cmd.Long))
	}
	for _, g := range cmd.Groups() {
		writeCommands(w, cmd, g.ID, g.Title)
	}
	writeCommands(w, cmd, "", "Commands:")
	fmt.Fprintf(w, "\nFlags:\n%s", flagUsages(cmd.LocalFlags()))
	if !cmd.HasParent() {
		fmt.Fprintf(w, "\n%s\n%s", settingsHelp, cli.ExitCodes)
		return
	}
	fmt.Fprintf(w, "\nGlobal Flags:\n%s", flagUsages(cmd.InheritedFlags()))
	fmt.Fprint(w, "\nSee clusterluck --help for environment variables, the config file and exit codes.\n")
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

// writeCommands lists the subcommands in a group. It writes nothing for an empty group.
func writeCommands(w io.Writer, cmd *cobra.Command, group, title string) {
	for _, sub := range cmd.Commands() {
		if sub.GroupID != group || sub.Hidden {
			continue
		}
		if title != "" {
			fmt.Fprintf(w, "\n%s\n", title)
			title = ""
		}
		fmt.Fprintf(w, "  %-11s %s\n", sub.Name(), strings.ToLower(sub.Short[:1])+sub.Short[1:])
	}
}

// nodeless hides the connection flags in the help of a command that connects to no node.
func nodeless(cmd *cobra.Command) *cobra.Command {
	cmd.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		var reach pflag.FlagSet
		new(app.Target).Flags(&reach)
		cmd.InheritedFlags().VisitAll(func(f *pflag.Flag) { f.Hidden = f.Hidden || reach.Lookup(f.Name) != nil })
		help(cmd, args)
	})
	return cmd
}

// checkHelp makes help for a command that does not exist an error.
func checkHelp(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	for _, cmd := range root.Commands() {
		if cmd.Name() != "help" {
			continue
		}
		cmd.Use, cmd.Short, cmd.Long = "help [COMMAND]", "show the help of a command", ""
		show := cmd.Run
		cmd.Run, cmd.RunE = nil, func(cmd *cobra.Command, args []string) error {
			if about, _, err := root.Find(args); err != nil || about == root && len(args) > 0 {
				return cli.Usagef("unknown command %q", strings.Join(args, " "))
			}
			show(cmd, args)
			return nil
		}
	}
}
