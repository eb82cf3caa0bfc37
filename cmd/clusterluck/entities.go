package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/membership"
)

func newEntitiesCommand(e *env) *cobra.Command {
	format := new(cli.Format)
	cmd := &cobra.Command{
		Use:   "entities [NODE]",
		Short: "show the entity counts of a node, by kind",
		Long: `entities shows one row for each kind of entity that a node hosts. ACTIVE, DORMANT and MOVING are
current counts; the other columns are totals since the host started. IN and OUT count states moved
from and to other hosts. MERGED counts duplicate states and DISCARDED counts lost ones; both should
be 0. CONFLICTS counts lost compare-and-swaps in store mode, and REFUSED counts calls over a limit.`,
		Example: "  clusterluck entities\n  clusterluck entities ams-2 -o json",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			id := ""
			if len(args) > 0 {
				id = args[0]
			}
			return e.ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				o, err := at(ctx, c, id)
				if err != nil {
					return err
				}
				state, err := o.State(ctx)
				if err != nil {
					return err
				}
				kinds, err := entitiesOf(ctx, o, state)
				if err != nil {
					return err
				}
				return format.Answer(e.stdout, append([]membership.EntityStats{}, kinds...), func(w io.Writer) error {
					if len(kinds) == 0 {
						_, err := fmt.Fprintf(w, "%s hosts no entities\n", cli.Safe(state.ID))
						return err
					}
					return writeEntities(w, kinds)
				})
			})
		},
		ValidArgsFunction: e.completeNode,
	}
	format.Flag(cmd.Flags(), cli.Table)
	return cmd
}

// entitiesOf returns the entity counts of the node that has the state s. It sends no request
// to a node that hosts none: an older release would reject it, and count it as a lost message.
func entitiesOf(ctx context.Context, o membership.Operator, s membership.State) ([]membership.EntityStats, error) {
	if s.EntityKinds == 0 {
		return nil, nil
	}
	return o.Entities(ctx)
}

func writeEntities(w io.Writer, kinds []membership.EntityStats) error {
	grid := cli.NewGrid("KIND", ">ACTIVE", ">DORMANT", ">MOVING", ">IN", ">OUT", ">MERGED", ">DISCARDED", ">EXPIRED", ">CONFLICTS", ">REFUSED")
	for _, k := range kinds {
		grid.Row(cli.Safe(k.Kind), fmt.Sprint(k.Active), fmt.Sprint(k.Dormant), fmt.Sprint(k.Moving), fmt.Sprint(k.MovedIn), fmt.Sprint(k.MovedOut),
			fmt.Sprint(k.Merged), fmt.Sprint(k.Discarded), fmt.Sprint(k.Expired), fmt.Sprint(k.Conflicts), fmt.Sprint(k.Refused))
	}
	_, err := grid.WriteTo(w)
	return err
}
