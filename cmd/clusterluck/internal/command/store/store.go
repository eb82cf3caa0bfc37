package store

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/replicated"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// requestTimeout is the default of --timeout for a request to a store. It exceeds the store's own limit, whose
// error names the replicas that have failed.
const requestTimeout = 10 * time.Second

// NewStoreCommand returns the command store.
func NewStoreCommand(e *app.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "store",
		Short: "create, read, write and back up a replicated store",
		Long: `The store commands act on a replicated store that the members run, as with serve --store NAME.
Keys and values are user data, so an observer's cookie can run none of them. They exit 6 if the
store is unavailable, and 5 if no member runs it; get and extend keep 5 for an absent key, and exit 1.
status lists the stores. Put -- before a key or a value that begins with a dash.`,
		Example: "  clusterluck store create kv\n  clusterluck store set kv cart milk\n  clusterluck store get kv cart",
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return cli.Usagef("missing subcommand: create, set, get, extend, delete, keys, export, import, copies or accept-loss")
		},
	}
	cmd.AddCommand(newCreateCommand(e), newSetCommand(e), newGetCommand(e), newExtendCommand(e), newDeleteCommand(e), newKeysCommand(e),
		newExportCommand(e), newImportCommand(e), newCopiesCommand(e), newAcceptLossCommand(e))
	for _, sub := range cmd.Commands() {
		sub.ValidArgsFunction = complete(e)
	}
	return cmd
}

// complete completes the name of a store, and the file of an import.
func complete(e *app.Env) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, begun string) (names []string, _ cobra.ShellCompDirective) {
		if len(args) == 1 && cmd.Name() == "import" {
			return app.CompleteFile(cmd, args, begun)
		}
		if len(args) == 0 {
			e.AskBriefly(func(ctx context.Context, c *client.Client) error {
				census, err := c.Census(ctx)
				names = storeNames(census)
				return err
			})
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}

func storeNames(census []membership.MemberEntities) (names []string) {
	for _, m := range census {
		for _, s := range m.Replicated {
			names = append(names, s.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// A target is a store, and the member through which the command reaches it.
type target struct {
	*replicated.Store
	member membership.Operator
	name   string
}

// command sends the member one of an operator's events.
func command[Rep any](ctx context.Context, t target, event string, argument any) (Rep, error) {
	reply, err := genserver.Call[Rep](ctx, t.member.Kernel, t.name+"@"+t.member.Node, event, argument)
	remote, refused := errors.AsType[*transport.RemoteError](err)
	switch {
	case !refused || transport.NotDelivered(err):
		return reply, err
	case errors.Is(err, replicated.ErrLimit):
		return reply, cli.Usagef("%s", remote.Text)
	}
	return reply, cli.Errorf(cli.ExitDegraded, "%s", remote.Text)
}

// ask calls f with the store of the given name. The context of f has no timeout.
func ask(ctx context.Context, e *app.Env, name string, f func(context.Context, target) error) error {
	return e.Ask(ctx, func(asking context.Context, c *client.Client) error {
		member, err := findMember(asking, c, name)
		if err != nil {
			return err
		}
		return withExitCode(f(ctx, target{replicated.NewAdmin(member, name), member, name}))
	})
}

// askOnce is like ask for one request, and limits that by --timeout.
func askOnce(ctx context.Context, e *app.Env, name string, f func(context.Context, target) error) error {
	return ask(ctx, e, name, func(ctx context.Context, t target) error {
		ctx, cancel := e.ContextWithDefault(ctx, requestTimeout)
		defer cancel()
		return f(ctx, t)
	})
}

// findMember returns the connected node if it runs the store, and otherwise a member that does.
func findMember(ctx context.Context, c *client.Client, name string) (membership.Operator, error) {
	named := func(s membership.ReplicatedStats) bool { return s.Name == name }
	own, err := c.Replicated(ctx)
	if err != nil || slices.ContainsFunc(own, named) {
		return c.Operator, err
	}

	census, err := c.Census(ctx)
	if err != nil {
		return c.Operator, err
	}
	for _, m := range census {
		if slices.ContainsFunc(m.Replicated, named) {
			var member membership.Operator
			if member, err = report.OperatorAt(ctx, c, m.Node); err == nil {
				return member, nil
			}
		}
	}

	silent, others := report.Census(census).Missing(), storeNames(census)
	switch {
	case err != nil:
	case len(silent) > 0:
		err = cli.Errorf(cli.ExitDegraded, "no member that answers runs a store named %q; see clusterluck check", name)
	case len(others) > 0:
		err = cli.Errorf(cli.ExitNotFound, "no member runs a store named %q; the members run %s", name, report.List(others))
	default:
		err = cli.Errorf(cli.ExitNotFound, "no member runs a store named %q; start the nodes with serve --store", name)
	}
	return c.Operator, err
}

// withExitCode gives a store's answer its exit code. It leaves other errors, such as those of the connection.
func withExitCode(err error) error {
	switch {
	case errors.As(err, new(*cli.ExitError)), errors.As(err, new(*genserver.RequestError)), errors.Is(err, context.Canceled):
		return err
	case errors.Is(err, replicated.ErrLimit):
		return cli.Usagef("%s", plainText(err))
	case errors.Is(err, replicated.ErrUnavailable):
		return cli.Errorf(cli.ExitDegraded, "%s", plainText(err))
	}
	return err
}

// plainText returns the text of an error without the name of package replicated.
func plainText(err error) string { return strings.Replace(err.Error(), "replicated: ", "", 1) }
