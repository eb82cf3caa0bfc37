package entities

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
	"github.com/clusterluck/clusterluck/membership/entity"
)

func newEntityRewriteCommand(e *app.Env) *cobra.Command {
	w := rewrite{env: e}
	cmd := &cobra.Command{
		Use:   "rewrite KIND",
		Short: "convert a kind's states through Upgrade, and rebuild its alarms and documents",
		Long: `rewrite saves each state that needs Kind.Upgrade in its current form, writes each document again, and
deletes the documents that have no state. It schedules new and changed alarms, and retires those that
the program does not declare. Run it once every host has the new program. The hosts
keep serving, and rewrite waits for busy keys; --timeout limits only the connection.

After exit code 0, no saved state needs Upgrade. If a state or a document is refused, rewrite lists
its key, continues with the others, and exits 6. It can always be run again. With a store, it prints
a token for --resume with its progress, and when it is interrupted.`,
		Example: "  clusterluck entity rewrite cart\n  clusterluck entity rewrite cart --batch 20",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if n := w.options.Batch; n < 1 || n > entity.MaxAdminRows {
				return cli.Usagef("--batch %d: want 1 to %d", n, entity.MaxAdminRows)
			}
			return askEntities(cmd.Context(), e, func(_ context.Context, a entity.Admin) error {
				return w.run(cmd.Context(), a, args[0])
			})
		},
	}
	w.format.Flag(cmd.Flags(), cli.Table)
	cmd.Flags().IntVar(&w.options.Batch, "batch", 200, "`number` of keys that are rewritten at the same time")
	cmd.Flags().StringVar(&w.options.Resume, "resume", "", "`token` that an interrupted rewrite has printed")
	settings.Own(cmd.Flags(), "batch")
	settings.Own(cmd.Flags(), "resume")
	return cmd
}

// A rewrite is one run of entity rewrite.
type rewrite struct {
	env     *app.Env
	format  cli.Format
	options entity.RewriteOptions

	failures int
	reported time.Time
}

func (w *rewrite) run(ctx context.Context, a entity.Admin, kind string) error {
	w.reported = w.env.Now()
	w.options.Progress = w.reportProgress
	w.options.OnFailure = w.reportFailure
	r, err := a.Rewrite(ctx, kind, w.options)
	switch {
	case err == nil:
		return w.answer(r, "no saved state needs Kind.Upgrade; it can be deleted, unless older exports or backups need it")
	case errors.Is(err, entity.ErrIncomplete) && r.Failed > 0:
		return errors.Join(err, w.answer(r, "keep Kind.Upgrade; repair the failed keys with entity set or entity delete, and rewrite again"))
	case errors.Is(err, entity.ErrConfig):
		return cli.Usagef("%w", err)
	case r.Keys > 0:
		w.env.Note("the rewrite stopped after %s", describeRewrite(r))
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func (w *rewrite) reportProgress(r entity.Rewritten) {
	now := w.env.Now()
	if now.Sub(w.reported) < progressInterval {
		return
	}
	w.reported = now
	w.env.Note("%s", describeRewrite(r))
	if r.Waiting != nil {
		w.env.Note("trying again: %s", cli.Message(r.Waiting.Error()))
	}
}

func (w *rewrite) reportFailure(key string, err error) {
	w.failures++
	switch {
	case w.failures <= maxListed:
		w.env.Note("key %q: %s", key, cli.Message(err.Error()))
	case w.failures == maxListed+1:
		w.env.Note("further failures are only counted")
	}
}

// answer prints the result of a rewrite that has reached the last key.
func (w *rewrite) answer(r entity.Rewritten, advice string) error {
	counts := struct {
		Keys     int `json:"keys"`
		Upgraded int `json:"upgraded"`
		Failed   int `json:"failed"`
	}{r.Keys, r.Upgraded, r.Failed}
	return w.format.Answer(w.env.Stdout, counts, func(out io.Writer) error {
		_, err := fmt.Fprintf(out, "%s\n%s\n", describeRewrite(r), advice)
		return err
	})
}

func describeRewrite(r entity.Rewritten) string {
	text := fmt.Sprintf("%s: %d upgraded, %d failed", cli.Count(r.Keys, "key"), r.Upgraded, r.Failed)
	if r.Resume != "" {
		text += "; --resume " + r.Resume
	}
	return text
}
