package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/exportfile"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
	"github.com/clusterluck/clusterluck/internal/textfile"
	"github.com/clusterluck/clusterluck/membership/replicated"
)

const (
	// An import has at most importWindow keys in flight, which the replicas write in shared commits. More would only
	// delay the store's other writes. A distant store gets that many again for each windowTrip of its round trip, up to
	// maxWindow. The lines of those keys have at most importBytes together.
	importWindow = 256
	windowTrip   = 20 * time.Millisecond
	maxWindow    = 2048
	importBytes  = 8 << 20

	// overloadPause is the time after which an import repeats a key that an overloaded store has refused.
	overloadPause = 100 * time.Millisecond
)

// importCounts is the result of an import.
type importCounts struct {
	Written int `json:"written"`
	Kept    int `json:"kept"`    // the key existed
	Expired int `json:"expired"` // all of its values had expired
}

func (c importCounts) String() string {
	text := fmt.Sprintf("%d written, %d kept", c.Written, c.Kept)
	if c.Expired > 0 {
		text += fmt.Sprintf(", %d expired", c.Expired)
	}
	return text
}

// An importer is one run of store import.
type importer struct {
	env       *app.Env
	format    cli.Format
	overwrite bool

	total                  int // keys in the export
	written, kept, expired atomic.Int64
}

func newImportCommand(e *app.Env) *cobra.Command {
	im := &importer{env: e}
	cmd := &cobra.Command{
		Use:   "import NAME [FILE]",
		Short: "restore the keys of an export",
		Long: `import reads the output of store export from FILE, or from standard input if FILE is - or absent.
The store must exist, and may have another name, size or cluster. import writes only the keys that
are absent, unless --overwrite is given, so it can be run again after an interruption. Keys that the
export lacks stay. Values keep their deadlines, and a key whose values have all expired counts as expired.

import checks the whole export before it writes anything, and exits 2 if that is truncated or
malformed, or has a key twice. It keeps a pipe in a temporary file meanwhile.`,
		Example: "  clusterluck store import kv kv.ndjson\n  gunzip -c kv.ndjson.gz | clusterluck store import kv",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			path := "-"
			if len(args) > 1 {
				path = args[1]
			}
			return im.run(cmd.Context(), args[0], path)
		},
	}
	im.format.Flag(cmd.Flags(), cli.Table)
	cmd.Flags().BoolVar(&im.overwrite, "overwrite", false, "replace the values of the keys that exist")
	settings.Own(cmd.Flags(), "overwrite")
	return cmd
}

func (im *importer) run(ctx context.Context, name, path string) error {
	source, err := exportfile.Open(im.env, path)
	if err != nil {
		return err
	}
	defer source.Close()

	return ask(ctx, im.env, name, func(ctx context.Context, t target) error {
		if err := source.PreviewAny(ctx, im.check); err != nil {
			return fmt.Errorf("%s: %w; nothing was imported", source.Name, err)
		}
		if err := im.writeAll(ctx, t, source); err != nil {
			return fmt.Errorf("%s: %w; the import stopped after %v, and can be run again", source.Name, err, im.counts())
		}
		return im.format.Answer(im.env.Stdout, im.counts(), im.writeCounts)
	})
}

// check reads a whole export, and counts its keys.
func (im *importer) check(r io.Reader) error {
	progress := newProgress(im.env)
	var seen exportfile.Seen
	return readExport(r, func(k exportedKey) error {
		if earlier, _ := seen.Add(k.Key, k.line, 0); earlier != 0 {
			return cli.Usagef("line %d: key %s is also on line %d; remove one of them", k.line, textfile.Excerpt(k.Key), earlier)
		}
		im.total++
		progress.show(func() string { return "checked " + cli.Count(im.total, "key") + " so far" })
		return nil
	})
}

// writeAll imports the keys of a source concurrently, until one fails.
func (im *importer) writeAll(ctx context.Context, t target, source *exportfile.Source) error {
	// A write that is canceled may still take effect, so a failure lets those in flight finish.
	writes, failed := errgroup.WithContext(ctx)
	window := semaphore.NewWeighted(importBytes)
	leastWeight := importBytes / windowFor(roundTrip(ctx, t))
	progress := newProgress(im.env)
	err := readExport(source.Reader(failed), func(k exportedKey) error {
		weight := int64(min(max(k.size, leastWeight), importBytes))
		if err := window.Acquire(failed, weight); err != nil {
			return err
		}
		writes.Go(func() error {
			defer window.Release(weight)
			return im.write(ctx, t, k)
		})

		progress.show(func() string { return fmt.Sprintf("%v, of %s", im.counts(), cli.Count(im.total, "key")) })
		return nil
	})
	return cmp.Or(writes.Wait(), err)
}

// windowFor returns the number of keys that an import may have in flight.
func windowFor(roundTrip time.Duration) int {
	return min(importWindow*(1+int(roundTrip/windowTrip)), maxWindow)
}

// roundTrip returns the shorter time of two reads, or 0 if they fail or take a second.
func roundTrip(ctx context.Context, t target) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	shortest := time.Second
	for range 2 {
		start := time.Now()
		if _, _, err := t.Get(ctx, ""); err != nil {
			return 0
		}
		shortest = min(shortest, time.Since(start))
	}
	return shortest
}

// write imports one key.
func (im *importer) write(ctx context.Context, t target, k exportedKey) error {
	err := im.outlastOverload(ctx, func() error {
		count, err := im.attempt(ctx, t, k.Entry)
		if err == nil {
			count.Add(1)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("line %d: key %s: %w", k.line, textfile.Excerpt(k.Key), err)
	}
	return nil
}

// outlastOverload repeats a step while an overloaded store refuses it. It gives up once the whole import has made no
// progress for requestTimeout. A slow store can refuse one key many times in a row, while it accepts the others.
func (im *importer) outlastOverload(ctx context.Context, step func() error) error {
	lastCounts, lastProgress := im.counts(), time.Now()
	for {
		err := step()
		if counts := im.counts(); counts != lastCounts {
			lastCounts, lastProgress = counts, time.Now()
		}
		if !errors.Is(err, replicated.ErrOverloaded) || time.Since(lastProgress) > requestTimeout {
			return err
		}
		if err := cli.Wait(ctx, overloadPause); err != nil {
			return err
		}
	}
}

// attempt imports one key, and returns the count of its outcome.
func (im *importer) attempt(ctx context.Context, t target, entry replicated.Entry) (*atomic.Int64, error) {
	written, err := t.Import(ctx, entry, im.overwrite)
	switch {
	case err != nil || written:
		return &im.written, err
	case im.overwrite:
		return &im.expired, nil
	case slices.ContainsFunc(entry.Values, func(v replicated.Value) bool { return v.Deadline.IsZero() }):
		return &im.kept, nil
	}

	// The store's clock decides, and this machine's may differ.
	values, _, err := t.Get(ctx, entry.Key)
	if len(values) > 0 {
		return &im.kept, nil
	}
	return &im.expired, err
}

func (im *importer) counts() importCounts {
	return importCounts{int(im.written.Load()), int(im.kept.Load()), int(im.expired.Load())}
}

func (im *importer) writeCounts(w io.Writer) error {
	counts := im.counts()
	text := cli.Count(im.total, "key") + ": " + counts.String()
	if counts.Kept > 0 {
		text += "; --overwrite replaces the keys that exist"
	}
	_, err := fmt.Fprintln(w, text)
	return err
}
