package store

import (
	"context"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/exportfile"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
	"github.com/clusterluck/clusterluck/internal/textfile"
	"github.com/clusterluck/clusterluck/membership/replicated"
)

func newExportCommand(e *app.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "export NAME",
		Short: "print a backup of all keys",
		Long: `export prints one line of JSON for each key, with its siblings and their deadlines, which store import
restores on any cluster. The first line has the version of the format. The last has the number of
keys, and is printed only if the export is complete.

The store keeps serving, and needs only a majority of each key's replicas. The export is not a
snapshot: it has each key that exists throughout, with values that the key had at some time during
the export. --timeout limits only the connection.`,
		Example: "  clusterluck store export kv > kv.ndjson\n  clusterluck store export kv | gzip > kv.ndjson.gz",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return ask(cmd.Context(), e, args[0], func(ctx context.Context, t target) error { return export(ctx, e, t) })
		},
	}
}

func export(ctx context.Context, e *app.Env, t target) error {
	// The header waits for the store's first answer, so that a refusal prints nothing.
	writeHeader := func(w io.Writer) error { return cli.NDJSON.WriteJSON(w, header{exportVersion, t.name}) }

	keys, progress := 0, newProgress(e)
	err := exportfile.PrintAll(e.Stdout, t.Export(ctx), func(w io.Writer, entry replicated.Entry) error {
		if keys == 0 {
			_ = writeHeader(w) // the next write reports a failure
		}
		keys++
		progress.show(func() string { return "exported " + cli.Count(keys, "key") + " so far" })
		if err := entry.Check(); err != nil {
			return cli.Errorf(cli.ExitFailed, "no import could restore key %s: %v; store set replaces its values", textfile.Excerpt(entry.Key), err)
		}
		return cli.NDJSON.WriteJSON(w, newKeyLine(entry))
	})
	if err == nil && keys == 0 {
		err = writeHeader(e.Stdout)
	}
	if err == nil {
		err = cli.NDJSON.WriteJSON(e.Stdout, trailer{keys})
	}
	if err == nil && progress.visible {
		e.Note("exported %s", cli.Count(keys, "key"))
	}
	return err
}

// A progress reports on a long command, if standard error is a terminal. It is not safe for concurrent use.
type progress struct {
	env     *app.Env
	visible bool
	next    time.Time
}

func newProgress(e *app.Env) *progress {
	return &progress{e, cli.IsTerminal(e.Stderr), e.Now().Add(report.ProgressInterval)}
}

// show prints a note, unless the last one is recent.
func (p *progress) show(text func() string) {
	if p.visible && !p.env.Now().Before(p.next) {
		p.next = p.env.Now().Add(report.ProgressInterval)
		p.env.Note("%s", text())
	}
}
