package entities

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
)

func newEntityKindsCommand(e *app.Env) *cobra.Command {
	format := new(cli.Format)
	cmd := &cobra.Command{
		Use:   "kinds",
		Short: "show each kind's hosts and entity counts",
		Long: `kinds shows a row for each kind and host, and each kind's total. In store mode DORMANT is ?, because no
host counts the stored keys; entity keys lists them. If a member does not reply or a host is down, kinds
prints no totals and exits 6. It also exits 6 if all hosts of a kind are drained, or if a host cannot
use its store. A host of an older release shows ? for what it does not report.`,
		Example: "  clusterluck entity kinds",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return e.Ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				return printKinds(ctx, e, c, *format)
			})
		},
	}
	format.Flag(cmd.Flags(), cli.Table)
	return cmd
}

// printKinds prints the census and its problems. It fails if the census is incomplete or the cluster is degraded.
func printKinds(ctx context.Context, e *app.Env, c *client.Client, format cli.Format) error {
	all, err := c.Census(ctx)
	if err != nil {
		return err
	}
	members, err := c.Members(ctx)
	if err != nil {
		return err
	}
	census := append(report.Census{}, all...) // not nil, which JSON would show as null
	if err := format.Answer(e.Stdout, census, census.Write); err != nil {
		return err
	}
	diagnosis := census.Diagnose(members)
	if format == cli.Table {
		for _, line := range diagnosis.Notes() {
			e.Note("%s", line) // on standard error, since scripts read the rows
		}
	}
	var problems []string
	if missing := census.Missing(); len(missing) > 0 {
		problems = append(problems, "the counts are incomplete: "+strings.Join(missing, "; "))
	}
	problems = append(problems, diagnosis.Failures()...)
	if len(problems) > 0 {
		return cli.Errorf(cli.ExitDegraded, "%s", strings.Join(problems, "; "))
	}
	return nil
}
