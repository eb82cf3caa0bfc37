package inspect

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
)

// A whyReply is the JSON output of why.
type whyReply struct {
	Asked       string                 `json:"asked"` // the connected node, whose view this is
	ID          string                 `json:"id"`
	Present     bool                   `json:"present"` // in the ring
	State       membership.Status      `json:"state"`
	Epoch       uint64                 `json:"epoch"`
	Incarnation uint32                 `json:"incarnation"`
	Operations  []membership.Operation `json:"operations"`
	Evidence    []clusterhttp.Event    `json:"evidence"`
}

// NewWhyCommand returns the command why.
func NewWhyCommand(e *app.Env) *cobra.Command {
	format := new(cli.Format)
	cmd := &cobra.Command{
		Use:   "why NODE",
		Short: "explain a member's status and ring entry",
		Long: `why shows the ring changes that affect a node, with their authors and times, and which change won.
It also shows the latest liveness evidence. This is the connected node's view; use -H to query
another member.`,
		Example: "  clusterluck why ams-2\n  clusterluck -H 10.0.0.7 why ams-2",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return e.Ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				x, err := c.Why(ctx, args[0])
				if err != nil {
					return err
				}
				if len(x.Operations) == 0 && x.Epoch == 0 && len(x.Evidence) == 0 && x.ID != c.Node {
					return cli.Errorf(cli.ExitNotFound, "%s has no record of node %q", cli.Safe(c.Node), cli.Safe(x.ID))
				}
				r := whyReply{c.Node, x.ID, x.Present, x.Status, x.Epoch, x.Inc, append([]membership.Operation{}, x.Operations...), []clusterhttp.Event{}}
				for _, seen := range x.Evidence {
					r.Evidence = append(r.Evidence, clusterhttp.NewEvent(seen))
				}
				return format.Answer(e.Stdout, r, func(w io.Writer) error {
					_, err := io.WriteString(w, explainMember(e, c.Node, x))
					return err
				})
			})
		},
		ValidArgsFunction: e.CompleteNode,
	}
	format.Flag(cmd.Flags(), cli.Table)
	return cmd
}

// explainMember describes the view that the node asked has of a member.
func explainMember(e *app.Env, asked string, x membership.Explanation) string {
	var b strings.Builder
	id := cli.Safe(x.ID)
	place := "is not in the ring"
	if x.Present {
		place = "is in the ring"
	}
	fmt.Fprintf(&b, "%s %s and %s, according to %s.\n", id, place, report.Condition(x.Status), cli.Safe(asked))
	if len(x.Operations) > 0 {
		b.WriteString("\nRing changes:\n")
	}
	slices.SortFunc(x.Operations, func(a, b membership.Operation) int {
		return cmp.Or(a.Time.Compare(b.Time), strings.Compare(a.By, b.By))
	})
	for _, op := range x.Operations {
		fmt.Fprintf(&b, "  %s  %s", clock(op.Time), deed(e, x.ID, op))
		if len(x.Operations) > 1 {
			if op.Holds {
				b.WriteString(": this change wins")
			} else {
				b.WriteString(": superseded by a concurrent change")
			}
		}
		b.WriteString("\n")
	}
	if len(x.Evidence) > 0 {
		fmt.Fprintf(&b, "\nLiveness evidence on %s:\n", cli.Safe(asked))
	}
	for _, seen := range x.Evidence {
		fmt.Fprintf(&b, "  %s  %s\n", clock(seen.Time), clusterhttp.NewEvent(seen).Meaning)
	}
	return b.String()
}
