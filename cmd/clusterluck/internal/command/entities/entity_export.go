package entities

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
	"github.com/clusterluck/clusterluck/membership/entity"
)

const scanHelp = `

The keys are streamed in no particular order, without activating them, and --timeout limits only the
connection. The result is not a snapshot, but has each key that exists throughout. In memory mode the
command fails if keys move meanwhile; run it again after clusterluck wait --settled. It exits 6 if
the keys of a host that is down are missing.`

func newEntityExportCommand(e *app.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "export KIND",
		Short: "print every key of a kind with its state",
		Long: `export prints one line of JSON for each key that has a state, with byte strings in base64, which
entity import restores exactly. The first line also has "export", the version of the format. If the
export is complete, its last line also has "total", the number of lines.` + scanHelp,
		Example: "  clusterluck entity export cart > carts.ndjson",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var out exportWriter
			err := scan(cmd.Context(), e, args[0], out.add)
			return cmp.Or(err, out.finish(e.Stdout, err == nil))
		},
	}
}

// A keySize is a key with the size of its encoded state.
type keySize struct {
	jsonKey
	Size int `json:"size"`
}

func newEntityKeysCommand(e *app.Env) *cobra.Command {
	format, largest := new(cli.Format), 0
	cmd := &cobra.Command{
		Use:     "keys KIND",
		Short:   "list the keys of a kind",
		Long:    "keys prints each key that has a state. The table format escapes what a terminal would obey, so use\n-o ndjson in scripts; it adds the size of each state in bytes." + scanHelp + " Only the exit code shows that the output is complete.",
		Example: "  clusterluck entity keys cart\n  clusterluck entity keys cart --largest 10",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case largest < 0:
				return cli.Usagef("--largest %d: want 1 or more", largest)
			case largest > 0:
				return largestKeys(cmd.Context(), e, args[0], largest, *format)
			}
			return listKeys(cmd.Context(), e, args[0], *format)
		},
	}
	format.Flag(cmd.Flags(), cli.Table)
	cmd.Flags().IntVar(&largest, "largest", 0, "`number` of keys to list, by the size of their states (default all, unsorted)")
	settings.Own(cmd.Flags(), "largest")
	return cmd
}

func listKeys(ctx context.Context, e *app.Env, kind string, format cli.Format) error {
	opening := "["
	err := scan(ctx, e, kind, func(w io.Writer, x entity.Entry) error {
		if format == cli.Table {
			_, err := fmt.Fprintln(w, cli.Escape(x.Key))
			return err
		} else if format == cli.JSON {
			fmt.Fprint(w, opening) // the next write reports a failure
			opening = ","
		}
		return cli.NDJSON.WriteJSON(w, keySize{newJSONKey(x.Key), len(x.State)})
	})
	if err == nil && format == cli.JSON {
		_, err = fmt.Fprintln(e.Stdout, strings.TrimPrefix(opening, ",")+"]")
	}
	return err
}

func largestKeys(ctx context.Context, e *app.Env, kind string, n int, format cli.Format) error {
	keys := []keySize{}
	trim := func() {
		slices.SortFunc(keys, func(a, b keySize) int { return cmp.Or(cmp.Compare(b.Size, a.Size), strings.Compare(a.Key, b.Key)) })
		keys = keys[:min(len(keys), n)]
	}
	err := scan(ctx, e, kind, func(_ io.Writer, x entity.Entry) error {
		if keys = append(keys, keySize{newJSONKey(x.Key), len(x.State)}); len(keys)/2 > n {
			trim()
		}
		return nil
	})
	if err != nil {
		return err
	}
	trim()
	return format.Answer(e.Stdout, keys, func(w io.Writer) error {
		grid := cli.NewGrid(">BYTES", "KEY")
		for _, k := range keys {
			grid.Row(strconv.Itoa(k.Size), cli.Escape(k.Key))
		}
		_, err := grid.WriteTo(w)
		return err
	})
}

// scan calls visit for each state of a kind, with a buffer of stdout.
func scan(ctx context.Context, e *app.Env, kind string, visit func(io.Writer, entity.Entry) error) error {
	return askEntities(ctx, e, func(_ context.Context, a entity.Admin) error {
		w, n := bufio.NewWriterSize(e.Stdout, 64<<10), 0
		defer w.Flush() // after a failure, the output still ends with a whole line
		for x, err := range a.Scan(ctx, kind) {
			if err != nil && n > 0 {
				return fmt.Errorf("the output is incomplete after %s: %w", cli.Count(n, "key"), err)
			} else if err == nil {
				err = visit(w, x)
			}
			if n++; err != nil {
				return err
			}
		}
		return w.Flush()
	})
}
