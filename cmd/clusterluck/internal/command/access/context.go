package access

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
)

// unfilled returns a pre-run hook that takes flags only from the command line, so that the
// command works even if the config file names a context that does not exist.
func unfilled(e *app.Env) func(*cobra.Command, []string) error {
	return func(*cobra.Command, []string) error {
		e.Started = true
		return nil
	}
}

// NewContextCommand returns the command context.
func NewContextCommand(e *app.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "context",
		Short: "manage named connection settings",
		Long: `A context is a named set of connection flags: host, port, and cookie, database and TLS files. The
current context supplies the defaults for all commands. Contexts are stored in the config file, which
records the path of a cookie file but never the cookie.`,
		Example: `  clusterluck context add prod -H 10.0.0.7:7022 --cookie-file prod.cookie
  clusterluck context use prod
  clusterluck --context test status`,
		Args:              cobra.NoArgs,
		PersistentPreRunE: unfilled(e),
		RunE:              func(*cobra.Command, []string) error { return cli.Usagef("missing subcommand: add, use, ls or rm") },
	}
	cmd.AddCommand(
		&cobra.Command{
			Use: "add NAME [flags]", Short: "save the given connection flags as a context", Args: cobra.ExactArgs(1),
			Example: "  clusterluck context add prod -H 10.0.0.7:7022 --cookie-file prod.cookie",
			RunE: func(cmd *cobra.Command, args []string) error {
				values, err := contextValues(cmd.Flags())
				if err != nil {
					return err
				}
				return editConfig(e, func(c *settings.Config) error { return c.SetContext(args[0], values) })
			},
		},
		&cobra.Command{
			Use: "use NAME", Short: "set the current context", Args: cobra.ExactArgs(1), ValidArgsFunction: CompleteContext(e),
			Example: "  clusterluck context use prod",
			RunE: func(_ *cobra.Command, args []string) error {
				return editConfig(e, func(c *settings.Config) error { return c.UseContext(args[0]) })
			},
		},
		&cobra.Command{
			Use: "rm NAME", Short: "delete a context", Args: cobra.ExactArgs(1), ValidArgsFunction: CompleteContext(e),
			Example: "  clusterluck context rm prod",
			RunE: func(_ *cobra.Command, args []string) error {
				return editConfig(e, func(c *settings.Config) error { return c.RemoveContext(args[0]) })
			},
		},
		newContextListCommand(e))
	return cmd
}

// contextValues returns the flags to store in a context.
func contextValues(flags *pflag.FlagSet) (map[string]string, error) {
	commandLine := settings.Finder{Getenv: func(string) string { return "" }, Config: new(settings.Config)}
	err := app.Fill(&commandLine, flags)
	if err != nil {
		return nil, err
	}
	values := make(map[string]string)
	flags.Visit(func(f *pflag.Flag) {
		if isDatabaseURL(f.Name, f.Value.String()) {
			err = cli.Usagef("a context cannot store a database URL: write the URL to a file and use --database-file")
		}
		switch f.Name {
		case "key":
			err = cli.Usagef("a context cannot store a cookie: write the cookie to a file and use --cookie-file")
		case "config", "context", "color":
		case "cookie-file", "database-file", "tls-ca", "tls-cert", "tls-key": // later commands may run in another directory
			path, failed := filepath.Abs(f.Value.String())
			values[f.Name] = path
			err = errors.Join(err, failed)
		default:
			values[f.Name] = f.Value.String()
		}
	})
	if err == nil && len(values) == 0 {
		err = cli.Usagef("no connection flags to save: set --hostname, --port or --cookie-file")
	}
	return values, err
}

// A contextLine is one row of context ls.
type contextLine struct {
	Name  string            `json:"name"`
	InUse bool              `json:"in_use"`
	Flags map[string]string `json:"flags"`
}

func newContextListCommand(e *app.Env) *cobra.Command {
	format := new(cli.Format)
	cmd := &cobra.Command{
		Use: "ls", Short: "list the contexts", Args: cobra.NoArgs,
		Example: "  clusterluck context ls",
		RunE: func(*cobra.Command, []string) error {
			c, err := e.ReadConfig()
			if err != nil {
				return err
			}
			names, err := c.Contexts()
			if err != nil {
				return cli.Usagef("%w", err)
			}
			lines := []contextLine{}
			for _, name := range names {
				values, err := c.Context(name)
				if err != nil {
					return cli.Usagef("%w", err)
				}
				delete(values, "key") // never print a cookie, even one that was added by hand
				maps.DeleteFunc(values, isDatabaseURL)
				lines = append(lines, contextLine{name, name == c.Current(), values})
			}
			return format.Answer(e.Stdout, lines, func(w io.Writer) error { return writeContexts(w, lines) })
		},
	}
	format.Flag(cmd.Flags(), cli.Table)
	return cmd
}

func writeContexts(w io.Writer, lines []contextLine) error {
	grid := cli.NewGrid("CONTEXT", "IN USE", "FLAGS")
	for _, l := range lines {
		use := ""
		if l.InUse {
			use = "yes"
		}
		var flags []string
		for _, name := range slices.Sorted(maps.Keys(l.Flags)) {
			flags = append(flags, "--"+cli.Safe(name)+" "+cli.Line(l.Flags[name]))
		}
		grid.Row(cli.Safe(l.Name), use, strings.Join(flags, " "))
	}
	_, err := grid.WriteTo(w)
	return err
}

// editConfig changes the config file.
func editConfig(e *app.Env, edit func(*settings.Config) error) error {
	c, err := e.ReadConfig()
	if err != nil {
		return err
	}
	if err := edit(c); errors.Is(err, settings.ErrNoContext) {
		return cli.Errorf(cli.ExitNotFound, "%w: see clusterluck context ls", err)
	} else if err != nil {
		return cli.Usagef("%w", err)
	}
	if c.Path == "" {
		return cli.Usagef("no config directory: specify a file with --config")
	}
	data, err := c.Encode()
	if err == nil {
		err = os.MkdirAll(filepath.Dir(c.Path), 0o700)
	}
	if err != nil {
		return fmt.Errorf("config file: %w", err)
	}
	return cli.WriteFile(c.Path, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// CompleteContext returns the completion of a context name.
func CompleteContext(e *app.Env) cobra.CompletionFunc {
	return func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		c, err := e.ReadConfig()
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		names, _ := c.Contexts() // a completion cannot report errors
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}
