package entities

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
	"github.com/clusterluck/clusterluck/internal/textfile"
	"github.com/clusterluck/clusterluck/membership/entity"
)

const (
	// An import sends its states once it has this many, or this many bytes.
	importBatch      = 500
	importBatchBytes = 4 << 20

	// progressInterval is the time between two reports of an import's progress.
	progressInterval = 2 * time.Second

	// maxListed limits the refused states that an import lists.
	maxListed = 100
)

func newEntityImportCommand(e *app.Env) *cobra.Command {
	format, im := new(cli.Format), importer{env: e}
	cmd := &cobra.Command{
		Use:   "import KIND [FILE]",
		Short: "write the states of an export, and schedule their alarms",
		Long: `import reads the output of entity export from FILE, or from standard input if FILE is - or absent.
It writes only the keys that have no state, unless --overwrite is given, so it can be run again
after an interruption. The hosts keep serving. --timeout limits each batch, by default to 1m.

import checks a file before it writes anything, and exits 2 if it is truncated or malformed. In a
pipe, it finds such a fault only after writing the states before it. If the kind cannot read a
state, import lists its line and key, continues with the others, and exits 1.`,
		Example: "  clusterluck entity import cart carts.ndjson\n  gunzip -c carts.ndjson.gz | clusterluck entity import cart",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			im.kind, im.name = args[0], "standard input"
			source := e.Stdin
			switch {
			case len(args) == 2 && args[1] != "-":
				im.name = args[1]
				file, err := os.Open(im.name)
				if err != nil {
					return err
				}
				defer file.Close()
				source = file
			case e.Links != nil || cli.IsTerminal(e.Stdin): // a session reads its commands from there
				return cli.Usagef("missing export: name its file, or pipe it to the command")
			}
			in := cli.Until(cmd.Context(), source)
			if file, ok := source.(*os.File); ok {
				if err := im.check(file, in); err != nil {
					return fmt.Errorf("%s: %w; nothing was imported", cli.Line(im.name), err)
				}
			}
			return askEntities(cmd.Context(), e, func(_ context.Context, a entity.Admin) error {
				return im.run(cmd.Context(), a, in, *format)
			})
		},
		ValidArgsFunction: func(cmd *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
			if len(args) != 1 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return app.CompleteFile(cmd, args, begun)
		},
	}
	format.Flag(cmd.Flags(), cli.Table)
	cmd.Flags().BoolVar(&im.options.Overwrite, "overwrite", false, "replace the states that exist")
	cmd.Flags().BoolVar(&im.reader.partial, "partial", false, "accept an export that is truncated, or from which lines were removed")
	settings.Own(cmd.Flags(), "overwrite")
	settings.Own(cmd.Flags(), "partial")
	return cmd
}

// importCounts is the result of an import.
type importCounts struct {
	Written   int `json:"written"`
	Unchanged int `json:"unchanged"` // the key had the same state
	Kept      int `json:"kept"`      // the key had another state
	Refused   int `json:"refused"`
}

func (c importCounts) total() int { return c.Written + c.Unchanged + c.Kept + c.Refused }

func (c importCounts) String() string {
	return fmt.Sprintf("%d written, %d unchanged, %d kept, %d refused", c.Written, c.Unchanged, c.Kept, c.Refused)
}

// An importer is one run of entity import.
type importer struct {
	env        *app.Env
	kind, name string
	options    entity.ImportOptions
	reader     exportReader

	expected int // the number of states, or 0 if it is not known
	batch    []exportedState
	bytes    int // of batch
	counts   importCounts
	reported time.Time
}

// check reads a regular file through in, and rewinds it.
func (im *importer) check(file *os.File, in io.Reader) error {
	info, err := file.Stat()
	switch {
	case err != nil:
		return err
	case info.IsDir():
		return cli.Usagef("got a directory, want a file")
	case !info.Mode().IsRegular():
		return nil
	}
	start, err := file.Seek(0, io.SeekCurrent)
	if err != nil {
		return err
	}
	checker := exportReader{partial: im.reader.partial}
	if err := checker.read(in, func(exportedState) error { return nil }); err != nil {
		return err
	}
	im.expected = checker.states
	im.reader.exact = checker.exact // in a sorted export, the marks are not at the ends
	_, err = file.Seek(start, io.SeekStart)
	return err
}

// run imports the states, and prints the result.
func (im *importer) run(ctx context.Context, a entity.Admin, in io.Reader, format cli.Format) error {
	im.reported = im.env.Now()
	var failure error // of the cluster, as opposed to the input
	err := im.reader.read(in, func(s exportedState) error {
		if im.add(s) {
			failure = im.flush(ctx, a)
		}
		return failure
	})
	if err == nil {
		failure = im.flush(ctx, a)
	}
	switch {
	case ctx.Err() != nil:
		im.env.Note("the import stopped after %v, and can be run again", im.counts)
		return context.Cause(ctx)
	case failure != nil:
		return fmt.Errorf("the import stopped after %v, and can be run again: %w", im.counts, failure)
	case err != nil && im.counts.Written == 0:
		return fmt.Errorf("%s: %w; nothing was imported", cli.Line(im.name), err)
	case err != nil:
		return fmt.Errorf("%s: %w; the import stopped after %v", cli.Line(im.name), err, im.counts)
	}
	return im.finish(format)
}

// add adds a state to the batch, and reports whether that is full.
func (im *importer) add(s exportedState) (full bool) {
	im.batch = append(im.batch, s)
	im.bytes += s.size
	return len(im.batch) >= importBatch || im.bytes >= importBatchBytes
}

// flush imports the batch. It fails if a state could be written by another attempt.
func (im *importer) flush(ctx context.Context, a entity.Admin) error {
	batch := im.batch
	im.batch, im.bytes = nil, 0
	items := make([]entity.Item[any], len(batch))
	for i, s := range batch {
		items[i] = s.item
	}
	ctx, cancel := im.env.DrainContext(ctx)
	defer cancel()
	results, failure := a.Import(ctx, im.kind, items, im.options)
	for i, r := range results {
		if err := im.count(batch[i], r); err != nil && failure == nil {
			failure = err
		}
	}
	if now := im.env.Now(); failure == nil && now.Sub(im.reported) >= progressInterval {
		im.reported = now
		im.reportProgress()
	}
	return failure
}

// count records the result for one state, and returns its error if that ends the import.
func (im *importer) count(s exportedState, r entity.Imported) error {
	switch {
	case r.Written:
		im.counts.Written++
		return nil
	case r.Err == nil:
		im.counts.Unchanged++
		return nil
	case errors.Is(r.Err, entity.ErrExists):
		im.counts.Kept++
		return nil
	}
	err := fmt.Errorf("line %d: key %s: %w", s.line, textfile.Excerpt(s.item.Key), r.Err)
	if !unreadable(err) {
		return err
	}
	im.counts.Refused++
	if im.counts.Refused <= maxListed {
		im.env.Note("%s: %s", cli.Line(im.name), cli.Message(err.Error()))
	}
	return nil
}

// unreadable reports whether err is a host's refusal of a key or a state.
func unreadable(err error) bool {
	return errors.Is(err, entity.ErrBadState) || errors.Is(err, entity.ErrStateTooLarge) || errors.Is(err, entity.ErrKey)
}

func (im *importer) reportProgress() {
	if im.expected > 0 {
		im.env.Note("%d of %d states: %v", im.counts.total(), im.expected, im.counts)
	} else {
		im.env.Note("%d states: %v", im.counts.total(), im.counts)
	}
}

// finish prints the result of an import that has read all its input.
func (im *importer) finish(format cli.Format) error {
	err := format.Answer(im.env.Stdout, im.counts, func(w io.Writer) error {
		_, err := fmt.Fprintf(w, "%s: %v\n", cli.Count(im.counts.total(), "state"), im.counts)
		return err
	})
	if im.counts.Kept > 0 {
		im.env.Note("kept the different state of %s; --overwrite replaces existing states", cli.Count(im.counts.Kept, "key"))
	}
	if !im.reader.exact && !im.reader.partial {
		im.env.Note(`the export has no "total", as those of earlier releases, so a missing line would go unnoticed`)
	}
	switch {
	case err != nil || im.counts.Refused == 0:
		return err
	case im.counts.Refused > maxListed:
		return fmt.Errorf("kind %s refused %d states, of which the first %d are listed", im.kind, im.counts.Refused, maxListed)
	}
	return fmt.Errorf("kind %s refused %s", im.kind, cli.Count(im.counts.Refused, "state"))
}
