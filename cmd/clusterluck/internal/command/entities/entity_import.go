package entities

import (
	"cmp"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
	"github.com/clusterluck/clusterluck/internal/textfile"
)

func newEntityImportCommand(e *app.Env) *cobra.Command {
	im := importer{env: e}
	cmd := &cobra.Command{
		Use:   "import {KIND [FILE] | --all [FILE...]}",
		Short: "restore the states, alarms and messages of an export",
		Long: `import reads the output of entity export from FILE, or from standard input if FILE is - or absent.
It writes only the keys that have no state, unless --overwrite is given, so it can be run again
after an interruption. --timeout limits each batch, by default to 1m.

The hosts keep serving calls. With --all, the messages and alarms of the imported kinds are paused,
and stay so if only some states were imported. A named kind is paused only if it has no states yet,
until the import ends; if the export has messages for it, it is paused as with --all.
Delivery resumes after the last of several imports, unless an operator has paused the kind.

import checks a file before it writes anything, and exits 2 if it is truncated, malformed or of
another kind, or has two different states of one key. In a pipe, it finds such a fault only after
writing the states before it. If a state is refused, import lists its line, continues with the
others, and exits 1.`,
		Example: "  clusterluck entity import --all backup.ndjson\n  gunzip -c carts.ndjson.gz | clusterluck entity import cart",
		RunE: func(cmd *cobra.Command, args []string) error {
			paths, err := im.target.parse(args)
			if err != nil {
				return err
			}
			return im.run(cmd.Context(), paths)
		},
		ValidArgsFunction: func(cmd *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
			if len(args) != 1 && !im.target.all {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return app.CompleteFile(cmd, args, begun)
		},
	}
	flags := cmd.Flags()
	im.format.Flag(flags, cli.Table)
	flags.BoolVar(&im.target.all, "all", false, "import each state into the kind that it was exported from")
	flags.StringVar(&im.target.from, "from", "", "exported `kind` whose states are imported into KIND; others are skipped")
	flags.BoolVar(&im.noPause, "no-pause", false, "keep delivering messages and alarms during the import")
	flags.BoolVar(&im.options.Overwrite, "overwrite", false, "replace the states that exist")
	flags.BoolVar(&im.partial, "partial", false, "accept an export that is truncated, or from which lines were removed")
	for _, name := range []string{"all", "from", "no-pause", "overwrite", "partial"} {
		settings.Own(flags, name)
	}
	return cmd
}

// An importTarget decides the kind into which each state is imported.
type importTarget struct {
	all        bool
	kind, from string
}

// parse takes the kind from the command's arguments, and returns the paths of the exports.
func (t *importTarget) parse(args []string) (paths []string, _ error) {
	switch {
	case t.all && t.from != "":
		return nil, cli.Usagef("got both --all and --from, want one")
	case t.all:
		paths = args
	case len(args) == 0 || len(args) > 2 || args[0] == "":
		return nil, cli.Usagef("want a kind and at most one file, or --all and any number of files")
	default:
		t.kind, paths = args[0], args[1:]
	}
	if len(paths) == 0 {
		return []string{"-"}, nil
	}
	return paths, nil
}

// kindOf returns the kind for a state, or "" if it is skipped.
func (t importTarget) kindOf(s exportedState) (string, error) {
	switch {
	case t.all && s.kind == "":
		return "", cli.Usagef(`line %d has no "kind", as in the exports of earlier releases; name the kind instead of --all`, s.line)
	case t.all:
		return s.kind, nil
	case s.kind == "" || s.kind == cmp.Or(t.from, t.kind):
		return t.kind, nil
	case t.from != "":
		return "", nil
	}
	return "", cli.Usagef("line %d is of kind %s, not %q; --all imports each kind into its own, and --from selects the one to import into %[3]q",
		s.line, textfile.Excerpt(s.kind), t.kind)
}
