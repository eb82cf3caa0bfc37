package entities

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
	"github.com/clusterluck/clusterluck/membership"
)

// NewEntitiesCommand returns the command entities.
func NewEntitiesCommand(e *app.Env) *cobra.Command {
	format := new(cli.Format)
	cmd := &cobra.Command{
		Use:   "entities [NODE]",
		Short: "show the entity counts of a node, by kind",
		Long: `entities shows one row for each kind of entity that a node hosts. ACTIVE, DORMANT and MOVING are
current counts; the other columns are totals since the host started. IN and OUT count states moved
from and to other hosts. MERGED counts duplicate states and DISCARDED counts lost ones; both should
be 0. CONFLICTS counts lost compare-and-swaps in store mode, and REFUSED counts calls over a limit.
Lines below the table report delayed calls, handoffs, crashed and killed handlers, undelivered messages
and late alarms. For the whole cluster, and for single keys, see clusterluck entity.`,
		Example: "  clusterluck entities\n  clusterluck entities ams-2 -o json",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return askNode(cmd.Context(), e, args, func(ctx context.Context, o membership.Operator) error {
				state, err := o.State(ctx)
				if err != nil {
					return err
				}
				kinds, err := report.EntitiesOf(ctx, o, state)
				if err != nil {
					return err
				}
				return format.Answer(e.Stdout, append([]membership.EntityStats{}, kinds...), func(w io.Writer) error {
					if len(kinds) == 0 {
						_, err := fmt.Fprintf(w, "%s hosts no entities\n", cli.Safe(state.ID))
						return err
					}
					return report.WriteEntities(w, kinds)
				})
			})
		},
		ValidArgsFunction: e.CompleteNode,
	}
	format.Flag(cmd.Flags(), cli.Table)
	return cmd
}

// askNode is like [app.Env.Ask] for the member that an optional NODE argument names.
func askNode(ctx context.Context, e *app.Env, args []string, f func(context.Context, membership.Operator) error) error {
	id := ""
	if len(args) > 0 {
		id = args[0]
	}
	return e.Ask(ctx, func(ctx context.Context, c *client.Client) error {
		o, err := report.OperatorAt(ctx, c, id)
		if err != nil {
			return err
		}
		return f(ctx, o)
	})
}
