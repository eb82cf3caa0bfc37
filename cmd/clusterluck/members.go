package main

import (
	"cmp"
	"context"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/membership"
)

// A memberRow is a member in JSON output.
type memberRow struct {
	membership.Member
	placement
}

func newMembersCommand(e *env) *cobra.Command {
	format := new(cli.Format)
	cmd := &cobra.Command{
		Use:   "members",
		Short: "list the members with their states, weights, zones and addresses",
		Long: `members lists the ring's members by ID, including those that are down, as the connected node sees
them. JSON output adds each member's metadata. For key shares and convergence, use status.`,
		Example: "  clusterluck members\n  clusterluck -H 10.0.0.7:7022 members -o json",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return e.ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				members, p, err := listMembers(ctx, c)
				if err != nil {
					return err
				}
				rows := make([]memberRow, len(members))
				for i, m := range members {
					rows[i] = memberRow{m, p}
				}
				return format.Answer(e.stdout, rows, func(w io.Writer) error { return e.writeMembers(w, members, p) })
			})
		},
	}
	format.Flag(cmd.Flags(), cli.Table)
	return cmd
}

// listMembers returns the members and the placement, without building the ring.
func listMembers(ctx context.Context, c *client.Client) ([]membership.Member, placement, error) {
	state, err := c.State(ctx)
	if err != nil {
		return nil, placement{}, err
	}
	members, err := c.Members(ctx)
	return members, placementOf(state), err
}

func (e *env) writeMembers(w io.Writer, members []membership.Member, p placement) error {
	grid := cli.NewGrid("NODE", "STATE", ">WEIGHT", "ZONE", "ADDRESS")
	for _, m := range members {
		grid.Row(cli.Safe(m.ID), e.state(m.Status), strconv.Itoa(m.Weight), cli.Safe(cmp.Or(m.Zone, "-")), cli.Line(m.Addr))
	}
	_, err := p.extend(grid).WriteTo(w)
	return err
}

// state returns a member's status as a table cell, in red unless the member is alive.
func (e *env) state(s membership.Status) string {
	if s == membership.StatusAlive {
		return string(s)
	}
	return e.red(cli.Safe(string(s)))
}
