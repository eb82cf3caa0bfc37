package entities

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// A keyLoad is an [entity.KeyLoad] in JSON.
type keyLoad struct {
	Kind string `json:"kind"`
	jsonKey
	Host    string        `json:"host"`
	Calls   uint64        `json:"calls"`
	Waiting int           `json:"waiting"`
	Busy    time.Duration `json:"busy_ns"`
	Slowest time.Duration `json:"slowest_ns"`
	Size    int           `json:"size"`
}

// A ranking is what entity top prints.
type ranking struct {
	Busiest []keyLoad `json:"busiest"`
	Slowest []keyLoad `json:"slowest"`
	Largest []keyLoad `json:"largest"`
}

func newEntityTopCommand(e *app.Env) *cobra.Command {
	format, limit := new(cli.Format), 5
	cmd := &cobra.Command{
		Use:   "top [KIND]",
		Short: "show the busiest, the slowest and the largest keys",
		Long: `top ranks the keys that were called in the last 30 to 60 seconds, on all hosts. CALLS counts the runs
of handlers, and WAITING the calls that are queued now. BUSY is the time spent in handlers, and
SLOWEST the longest handler or commit, including a handler that is still running. To rank all
keys by size, use entity keys --largest. top exits 6 if a host is down or does not reply.
Among replicas that cannot reach each other, it ranks the keys of one, and names the others.`,
		Example: "  clusterluck entity top\n  clusterluck entity top cart --limit 20 -o json",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return askGateway(cmd.Context(), e, func(ctx context.Context, c *client.Client, a entity.Admin) error {
				keys, err := a.Top(ctx, strings.Join(args, ""), limit)
				r := ranking{
					rank(keys, limit, func(k entity.KeyLoad) int64 { return int64(k.Calls) + int64(k.Waiting) }),
					rank(keys, limit, func(k entity.KeyLoad) int64 { return int64(k.Slowest) }),
					rank(keys, limit, func(k entity.KeyLoad) int64 { return int64(k.Size) }),
				}
				if others := separatedReplicas(ctx, c); others != "" && !errors.Is(err, entity.ErrNoHost) {
					e.Note("the result omits separated replicas; select one with %s", others)
				}
				return answerPartly(e, *format, r, len(keys), err, r.write)
			})
		},
	}
	format.Flag(cmd.Flags(), cli.Table)
	limitFlag(cmd, &limit, "`number` of keys in each ranking")
	return cmd
}

func limitFlag(cmd *cobra.Command, limit *int, help string) {
	cmd.Flags().IntVar(limit, "limit", *limit, fmt.Sprintf("%s, at most %d", help, entity.MaxAdminRows))
	settings.Own(cmd.Flags(), "limit")
}

// rank returns the n keys with the greatest measure.
func rank(keys []entity.KeyLoad, n int, measure func(entity.KeyLoad) int64) []keyLoad {
	slices.SortFunc(keys, func(a, b entity.KeyLoad) int {
		return cmp.Or(cmp.Compare(measure(b), measure(a)), strings.Compare(a.Key, b.Key), strings.Compare(a.Kind, b.Kind))
	})
	top := []keyLoad{}
	for _, k := range keys[:max(0, min(n, len(keys)))] {
		top = append(top, keyLoad{k.Kind, newJSONKey(k.Key), k.Host, k.Calls, k.Waiting, k.Busy, k.Slowest, k.Size})
	}
	return top
}

func (r ranking) write(w io.Writer) error {
	if len(r.Busiest) == 0 {
		_, err := fmt.Fprintln(w, "no recent calls")
		return err
	}
	grid := cli.NewGrid("RANK", "KIND", "HOST", ">CALLS", ">WAITING", ">BUSY", ">SLOWEST", ">BYTES", "KEY")
	for i, keys := range [][]keyLoad{r.Busiest, r.Slowest, r.Largest} {
		grid.Row()
		for j, k := range keys {
			grid.Row(fmt.Sprint([]string{"busiest ", "slowest ", "largest "}[i], j+1), cli.Line(k.Kind), cli.Safe(k.Host), fmt.Sprint(k.Calls), fmt.Sprint(k.Waiting),
				report.Brief(k.Busy), report.Brief(k.Slowest), fmt.Sprint(k.Size), cli.Escape(k.Key))
		}
	}
	_, err := grid.WriteTo(w)
	return err
}
