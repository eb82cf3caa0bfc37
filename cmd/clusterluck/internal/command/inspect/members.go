package inspect

import (
	"cmp"
	"context"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
	"github.com/clusterluck/clusterluck/membership"
)

// A memberRow is a member in JSON output.
type memberRow struct {
	membership.Member
	report.Placement
	drainStatus
}

// NewMembersCommand returns the command members.
func NewMembersCommand(e *app.Env) *cobra.Command {
	format := new(cli.Format)
	cmd := &cobra.Command{
		Use:   "members",
		Short: "list the members with their states, weights, zones and addresses",
		Long: `members lists the ring's members by ID, including those that are down, as the connected node sees
them. STATE also shows whether a member is draining or drained. JSON output adds each
member's metadata. For key shares and convergence, use status.`,
		Example: "  clusterluck members\n  clusterluck -H 10.0.0.7:7022 members -o json",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return e.Ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				members, p, err := report.ListMembers(ctx, c)
				if err != nil {
					return err
				}
				noteSeparated(e, c, members)
				drains, _ := fetchDrains(ctx, c.Operator, members)
				rows := make([]memberRow, len(members))
				for i, m := range members {
					rows[i] = memberRow{m, p, drains[m.ID]}
				}
				return format.Answer(e.Stdout, rows, func(w io.Writer) error { return writeMembers(e, w, rows, p) })
			})
		},
	}
	format.Flag(cmd.Flags(), cli.Table)
	return cmd
}

func writeMembers(e *app.Env, w io.Writer, members []memberRow, p report.Placement) error {
	grid := cli.NewGrid("NODE", "STATE", ">WEIGHT", "ZONE", "ADDRESS")
	for _, m := range members {
		grid.Row(cli.Safe(m.ID), stateCell(e, m.Status, m.drainStatus), strconv.Itoa(m.Weight), cli.Safe(cmp.Or(m.Zone, "-")), cli.Line(m.Addr))
	}
	_, err := p.AddLayout(grid).WriteTo(w)
	return err
}
