package entities

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/membership/entity"
)

const (
	// An import sends its states once it has this many, or this many bytes.
	importBatch      = 500
	importBatchBytes = 4 << 20

	// progressInterval is the time between two reports of a command's progress.
	progressInterval = 2 * time.Second

	// maxListed limits the refused states that an import lists.
	maxListed = 100
)

// importCounts is the result of an import.
type importCounts struct {
	Written   int `json:"written"`
	Unchanged int `json:"unchanged"` // the key had the same state
	Kept      int `json:"kept"`      // the key had another state
	Refused   int `json:"refused"`

	Messages        int `json:"messages,omitempty"`
	SkippedMessages int `json:"skipped_messages,omitempty"` // the store may have delivered them
}

func (c importCounts) total() int { return c.Written + c.Unchanged + c.Kept + c.Refused }

func (c importCounts) String() string {
	text := fmt.Sprintf("%d written, %d unchanged, %d kept, %d refused", c.Written, c.Unchanged, c.Kept, c.Refused)
	if n := c.Messages + c.SkippedMessages; n > 0 {
		text += fmt.Sprintf("; %s: %d written, %d skipped", cli.Count(n, "message"), c.Messages, c.SkippedMessages)
	}
	return text
}

// An importer is one run of entity import.
type importer struct {
	env              *app.Env
	format           cli.Format
	target           importTarget
	options          entity.ImportOptions
	partial, noPause bool

	admin   entity.Admin
	pause   importPause
	sources []*importSource
	current *importSource

	// These describe the sources that can be read twice.
	kinds    map[string]bool
	expected int

	batch       map[string][]exportedState // by kind
	held, bytes int                        // the states in batch, and their size
	sent        bool                       // a state may have been written
	messages    bool                       // the input has some
	suspected   bool                       // a rounded number has been reported
	counts      importCounts
	reported    time.Time
}

// run imports the exports at the given paths, and prints the result.
func (im *importer) run(ctx context.Context, paths []string) error {
	im.kinds = make(map[string]bool)
	im.batch = make(map[string][]exportedState)
	for _, path := range paths {
		source, err := openSource(im.env, path)
		if err != nil {
			return err
		}
		defer source.Close()
		source.reader.partial = im.partial
		if err := source.preview(ctx, im.expect); err != nil {
			return fmt.Errorf("%s: %w; nothing was imported", source.Name, err)
		}
		im.sources = append(im.sources, source)
	}
	return askEntities(ctx, im.env, func(_ context.Context, a entity.Admin) error {
		ctx, cancel := context.WithCancel(ctx) // tells later imports that this one no longer needs its pauses
		defer cancel()
		im.admin = a
		im.pause = importPause{env: im.env, admin: a, onlyEmpty: !im.target.all && !im.messages}
		im.pause.resumes = make(map[string]func(context.Context) error)
		err := im.importAll(ctx)
		// An import of one kind's states always resumes, because scripts repeat it until it succeeds, and do nothing more.
		if err != nil && im.sent && (im.target.all || im.messages) {
			im.pause.keep()
			return err
		}
		return errors.Join(err, im.pause.resume(ctx, err == nil))
	})
}

// expect notes a state of a source that is being checked.
func (im *importer) expect(s exportedState) error {
	if s.refusal == errLongLine {
		return nil
	}
	kind, err := im.target.kindOf(s)
	if kind == "" {
		return err
	}
	im.kinds[kind] = true
	if s.message {
		return im.expectMessages()
	}
	im.expected++
	return nil
}

// expectMessages makes the import keep its kinds paused until it succeeds. If a message ran before that, a second
// attempt could not tell.
func (im *importer) expectMessages() error {
	if im.noPause {
		return cli.Usagef("the export has messages, which cannot be imported with --no-pause")
	}
	im.messages = true
	im.pause.includeAll()
	return nil
}

func (im *importer) importAll(ctx context.Context) error {
	for _, kind := range slices.Sorted(maps.Keys(im.kinds)) {
		if err := im.pauseKind(ctx, kind); err != nil {
			return fmt.Errorf("%w; nothing was imported", err)
		}
	}
	im.reported = im.env.Now()
	for _, source := range im.sources {
		if err := im.importSource(ctx, source); err != nil {
			return err
		}
	}
	if im.counts == (importCounts{}) && im.target.from != "" {
		return cli.Usagef("the export has no state of kind %q", im.target.from)
	}
	return im.finish()
}

func (im *importer) pauseKind(ctx context.Context, kind string) error {
	if im.noPause {
		return nil
	}
	err := im.pause.add(ctx, kind)
	switch {
	case !errors.Is(err, errNotPaused):
		return err
	case im.target.all:
		return fmt.Errorf("%w; --no-pause imports without a pause", err)
	}
	// An import of one kind needs no pause.
	im.env.Note("%s; overdue alarms run during the import", cli.Message(err.Error()))
	return nil
}

func (im *importer) importSource(ctx context.Context, source *importSource) error {
	im.current = source
	var failure error // of the cluster, as opposed to the input
	err := source.read(ctx, func(s exportedState) error {
		if err := im.add(s); err != nil {
			return err
		}
		if im.held >= importBatch || im.bytes >= importBatchBytes {
			failure = im.flush(ctx)
		}
		return failure
	})
	if err == nil {
		failure = im.flush(ctx)
	}
	switch {
	case ctx.Err() != nil:
		im.env.Note("the import stopped after %v, and can be run again", im.counts)
		return context.Cause(ctx)
	case failure != nil:
		return fmt.Errorf("the import stopped after %v, and can be run again: %w", im.counts, failure)
	case err != nil && im.counts.Written+im.counts.Messages == 0:
		return fmt.Errorf("%s: %w; nothing was imported", source.Name, err)
	case err != nil:
		return fmt.Errorf("%s: %w; the import stopped after %v", source.Name, err, im.counts)
	case !source.reader.exact && !source.reader.endsLong && !im.partial:
		im.env.Note(`the export has no "total" (it was filtered, or an earlier release wrote it), so a missing line would go unnoticed`)
	}
	return nil
}

// add adds a state to the batch, unless it is skipped or refused.
func (im *importer) add(s exportedState) error {
	if s.refusal == errLongLine { // its kind is unknown
		im.refuse(s.locate(s.refusal))
		return nil
	}
	kind, err := im.target.kindOf(s)
	if kind == "" {
		return err
	}
	if s.refusal != nil {
		im.refuse(s.locate(s.refusal))
		return nil
	}
	if s.message {
		if err := im.expectMessages(); err != nil {
			return err
		}
	}
	if s.suspect != "" && !im.suspected {
		im.suspected = true
		im.env.Note(`%s: line %d: a tool such as jq 1.6 may have rounded %s and later numbers, which cannot be checked without "state_cbor"`,
			im.current.Name, s.line, s.suspect)
	}
	im.batch[kind] = append(im.batch[kind], s)
	im.held++
	im.bytes += s.size
	return nil
}

// flush imports the batch. It fails if a state could be written by another attempt.
func (im *importer) flush(ctx context.Context) error {
	for _, kind := range slices.Sorted(maps.Keys(im.batch)) {
		if err := im.pauseKind(ctx, kind); err != nil { // the kinds in a pipe are not known in advance
			return err
		}
		if err := im.send(ctx, kind, im.batch[kind]); err != nil {
			return err
		}
	}
	clear(im.batch)
	im.held, im.bytes = 0, 0
	if now := im.env.Now(); now.Sub(im.reported) >= progressInterval {
		im.reported = now
		im.reportProgress()
	}
	return nil
}

func (im *importer) send(ctx context.Context, kind string, states []exportedState) error {
	items := make([]entity.Item[any], len(states))
	for i, s := range states {
		items[i] = s.item
	}
	ctx, cancel := im.env.DrainContext(ctx)
	defer cancel()
	im.sent = true
	results, failure := im.admin.Import(ctx, kind, items, im.options)
	for i, r := range results {
		if err := im.count(states[i], r); err != nil && failure == nil {
			failure = err
		}
	}
	return failure
}

// count records the result for one state, and returns its error if that ends the import.
func (im *importer) count(s exportedState, r entity.Imported) error {
	switch {
	case s.message && r.Written:
		im.counts.Messages++
		return nil
	case s.message && errors.Is(r.Err, entity.ErrExists):
		im.counts.SkippedMessages++
		return nil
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
	err := s.locate(r.Err)
	if !unreadable(err) {
		return err
	}
	im.refuse(err)
	return nil
}

func (im *importer) refuse(reason error) {
	im.counts.Refused++
	if im.counts.Refused <= maxListed {
		im.env.Note("%s: %s", im.current.Name, cli.Message(reason.Error()))
	}
}

// unreadable reports whether err is a host's refusal of a key or a state.
func unreadable(err error) bool {
	return errors.Is(err, entity.ErrBadState) || errors.Is(err, entity.ErrStateTooLarge) || errors.Is(err, entity.ErrKey) ||
		errors.Is(err, entity.ErrDocument)
}

func (im *importer) reportProgress() {
	if im.expected >= im.counts.total() {
		im.env.Note("%d of %d states: %v", im.counts.total(), im.expected, im.counts)
	} else {
		im.env.Note("%d states: %v", im.counts.total(), im.counts)
	}
}

// finish prints the result of an import that has read all its input.
func (im *importer) finish() error {
	err := im.format.Answer(im.env.Stdout, im.counts, func(w io.Writer) error {
		_, err := fmt.Fprintf(w, "%s: %v\n", cli.Count(im.counts.total(), "state"), im.counts)
		return err
	})
	if n := im.counts.SkippedMessages; n > 0 {
		im.env.Note("skipped %s that this store has had before; --overwrite delivers them again", cli.Count(n, "message"))
	}
	if im.counts.Kept > 0 {
		im.env.Note("kept the different state of %s; --overwrite replaces existing states", cli.Count(im.counts.Kept, "key"))
	}
	switch {
	case err != nil || im.counts.Refused == 0:
		return err
	case im.counts.Refused > maxListed:
		return fmt.Errorf("refused %d states, of which the first %d are listed", im.counts.Refused, maxListed)
	}
	return fmt.Errorf("refused %s", cli.Count(im.counts.Refused, "state"))
}
