package access

import (
	"io"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/database"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
	"github.com/clusterluck/clusterluck/membership/nodeconf"
)

// A settingLine is the value of a flag, and the source of that value.
type settingLine struct {
	Flag   string          `json:"flag"`
	Value  string          `json:"value"`
	Origin settings.Origin `json:"origin"`
}

// NewConfigCommand returns the command config.
func NewConfigCommand(e *app.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:               "config",
		Short:             "inspect the effective configuration",
		Example:           "  clusterluck config show --origin",
		Args:              cobra.NoArgs,
		PersistentPreRunE: unfilled(e),
		RunE:              func(*cobra.Command, []string) error { return cli.Usagef("missing subcommand: show") },
	}
	origin, format := false, new(cli.Format)
	show := &cobra.Command{
		Use:   "show [COMMAND]",
		Short: "show the effective values of the global flags, or of one command's flags",
		Long: `show prints the value that each flag has when it is not on the command line. The value comes
from the environment, the config file, the current context or the default; --origin shows the
source. Cookies and database URLs are redacted.`,
		Example: "  clusterluck config show --origin\n  clusterluck config show serve --origin",
		RunE: func(cmd *cobra.Command, args []string) error {
			of := cmd.Root()
			if len(args) > 0 {
				found, rest, err := of.Find(args)
				if err != nil || len(rest) > 0 || found == of {
					return cli.Usagef("unknown command %q", args[0])
				}
				of = found
			}
			lines, err := settingsOf(e, of)
			if err != nil {
				return err
			}
			return format.Answer(e.Stdout, lines, func(w io.Writer) error { return writeSettings(w, lines, origin) })
		},
		ValidArgsFunction: completeCommand,
	}
	show.Flags().BoolVar(&origin, "origin", false, "show the source of each value")
	format.Flag(show.Flags(), cli.Table)
	cmd.AddCommand(show)
	return cmd
}

func completeCommand(cmd *cobra.Command, args []string, _ string) (names []string, _ cobra.ShellCompDirective) {
	if len(args) == 0 {
		for _, c := range cmd.Root().Commands() {
			names = append(names, c.Name())
		}
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

// settingsOf returns the effective value of each flag of cmd.
func settingsOf(e *app.Env, cmd *cobra.Command) (lines []settingLine, err error) {
	file, err := e.ReadConfig()
	if err != nil {
		return nil, err
	}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.AddFlagSet(cmd.LocalFlags())
	flags.AddFlagSet(cmd.InheritedFlags())
	finder := e.FinderOf(cmd, file)
	if err := app.Fill(&finder, flags); err != nil {
		return nil, err
	}
	flags.VisitAll(func(f *pflag.Flag) {
		value, from := f.Value.String(), finder.Origins[f.Name]
		if from == "" {
			return // help, and a config file that was not given
		}
		switch {
		case f.Name == "key" && value != "":
			value = "(a cookie)"
		case isDatabaseURL(f.Name, value):
			value = "(a URL)"
		case f.Name == "cookie-file" && value == "" && flags.Lookup("key").Value.String() == "":
			value, _ = nodeconf.DefaultCookieFile() // empty if there is no config directory
		case f.Name == "context" && value == "" && file.Current() != "":
			value, from = file.Current(), settings.Origin(file.Path)
		}
		lines = append(lines, settingLine{f.Name, value, from})
	})
	return lines, nil
}

// isDatabaseURL reports whether the value of a flag may have a database's password, even by mistake.
func isDatabaseURL(flag, value string) bool {
	return flag == "database" && value != "" || flag == "database-file" && database.HasPassword(value)
}

func writeSettings(w io.Writer, lines []settingLine, origin bool) error {
	heads := []string{"FLAG", "VALUE"}
	if origin {
		heads = append(heads, "FROM")
	}
	grid := cli.NewGrid(heads...)
	for _, l := range lines {
		row := []string{l.Flag, cli.Message(l.Value), cli.Message(string(l.Origin))} // a Windows path keeps its backslashes
		grid.Row(row[:len(heads)]...)
	}
	_, err := grid.WriteTo(w)
	return err
}
