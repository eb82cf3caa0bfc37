package inspect

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/circle"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
)

// A ringShare is one member's share of the ring.
type ringShare struct {
	ID     string  `json:"id"`
	Weight int     `json:"weight"`
	Zone   string  `json:"zone,omitempty"`
	Points int     `json:"points"`
	Owns   float64 `json:"owns"` // the fraction of all keys, 0 to 1
	Fair   float64 `json:"fair"` // the ideal fraction for its weight
	report.Placement
}

// NewRingCommand returns the command ring.
func NewRingCommand(e *app.Env) *cobra.Command {
	format, file := new(cli.Format), ""
	cmd := &cobra.Command{
		Use:   "ring",
		Short: "show each member's share of the keys, or draw the ring",
		Long: `ring prints the share of the key space of which each member is the first owner, and its ideal
share by weight. --svg writes a diagram of the ring.`,
		Example: "  clusterluck ring --svg ring.svg",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return e.Ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				v, err := report.FetchView(ctx, c.Operator)
				if err != nil {
					return err
				}
				shares := ringShares(v)
				switch file {
				case "":
					return format.Answer(e.Stdout, shares, func(w io.Writer) error { return writeRing(w, shares, report.PlacementOf(v.State)) })
				case "-", "/dev/stdout": // stdout may be a file that is open for appending
					return circle.Draw(e.Stdout, report.RingTitle(v.Ring), v.Snapshot)
				}
				if err := cli.WritePublicFile(file, func(w io.Writer) error { return circle.Draw(w, report.RingTitle(v.Ring), v.Snapshot) }); err != nil {
					return cli.Usagef("--svg: %w", err)
				}
				e.Note("wrote the diagram to %s", file)
				return nil
			})
		},
	}
	format.Flag(cmd.Flags(), cli.Table)
	cmd.Flags().StringVar(&file, "svg", "", "`file` to write an SVG diagram to; - for stdout")
	return cmd
}

func ringShares(v report.View) []ringShare {
	points, weight := make(map[string]int), 0
	for point := range v.Snapshot.All() {
		points[point.Node]++
	}
	for _, m := range v.Listed {
		weight += m.Weight
	}
	owns := v.Shares()
	shares := make([]ringShare, len(v.Listed))
	for i, m := range v.Listed {
		shares[i] = ringShare{m.ID, m.Weight, m.Zone, points[m.ID], owns[m.ID], float64(m.Weight) / float64(weight), report.PlacementOf(v.State)}
	}
	return shares
}

func writeRing(w io.Writer, shares []ringShare, p report.Placement) error {
	grid := cli.NewGrid("NODE", ">WEIGHT", ">POINTS", ">OWNS", ">FAIR", "ZONE")
	for _, s := range shares {
		grid.Row(cli.Safe(s.ID), fmt.Sprint(s.Weight), fmt.Sprint(s.Points), cli.Percent(s.Owns), cli.Percent(s.Fair), cli.Safe(s.Zone))
	}
	_, err := p.AddLayout(grid).WriteTo(w)
	return err
}
