package entity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/admin"
	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// rewriteTimeout limits the first attempt of each step of a rewrite. It doubles for each further one, so a
// step that is only slow completes.
const rewriteTimeout = 30 * time.Second

// RewriteOptions customizes [Admin.Rewrite].
type RewriteOptions struct {
	// Batch limits the keys that are rewritten at the same time, up to [MaxAdminRows]. The default
	// is 200.
	Batch int

	// Resume continues an earlier rewrite from its Rewritten.Resume. Do not resume across a
	// rollback. The default starts at the beginning.
	Resume string

	// Progress is called after each batch, and while a batch waits. The default is none.
	Progress func(Rewritten)

	// OnFailure is called for each key that cannot be rewritten. The default is none.
	OnFailure func(key string, err error)
}

// Rewritten is the progress of [Admin.Rewrite], including that of the rewrites which it has resumed.
type Rewritten struct {
	// Keys counts the states that were examined.
	Keys int

	// Upgraded counts the states that were converted by Kind.Upgrade. It omits those that a call
	// converted first.
	Upgraded int

	// Failed counts the keys that could not be rewritten, and are unchanged.
	Failed int

	// Waiting is the reason that the present batch is repeated, such as a key with a slow handler,
	// or nil.
	Waiting error

	// Resume continues the rewrite from this point. It is empty at the end, and in memory mode,
	// where a rewrite starts again and skips the converted states.
	Resume string
}

// Rewrite saves each state of a kind that needs Kind.Upgrade in its current form, writes each key's
// Kind.Document again, and deletes the documents that have no state. It schedules the alarms that the program
// derives from each state, and retires those that it does not declare. If it returns nil, no saved state needs
// Upgrade, which can be deleted unless older exports or backups must stay readable.
//
// The hosts keep serving. Each write takes its turn among the key's calls, and Rewrite waits for a busy key until
// ctx is done. A dormant entity is started for the write, with Kind.Init, and stopped again.
//
// Rewrite fails while the hosts differ in the type of their state or the number of alarms, as during a rollout,
// and while an instance cannot be reached. It continues after a key whose state or document is refused, and finally
// returns an error that wraps [ErrIncomplete]. Invalid options are reported with [ErrConfig].
// The result is valid after any error.
func (a Admin) Rewrite(ctx context.Context, kind string, o RewriteOptions) (Rewritten, error) {
	o.Batch = cmp.Or(o.Batch, 200)
	w := rewriter{client: admin.Client(a), options: o, kind: kind}
	if err := w.run(ctx); err != nil {
		return w.progress(), fmt.Errorf("entity: rewrite %q: %w", kind, err)
	}
	return w.progress(), nil
}

// A rewriter is one call of [Admin.Rewrite].
type rewriter struct {
	client  admin.Client
	options RewriteOptions
	kind    string

	done   admin.Checkpoint
	resume string // the token of done at the end of the last whole batch
}

func (w *rewriter) run(ctx context.Context) error {
	if err := w.begin(ctx); err != nil {
		return err
	}
	walk := w.walkHosts
	if w.done.Schema.Stored {
		walk = w.walkStore
	}
	if err := walk(ctx); err != nil {
		return err
	}
	w.resume = ""
	if w.done.Failed > 0 {
		return fmt.Errorf("%w: %d of the keys could not be rewritten", ErrIncomplete, w.done.Failed)
	}
	return nil
}

// begin validates the options, and sets the first checkpoint.
func (w *rewriter) begin(ctx context.Context) error {
	if w.options.Batch < 1 || w.options.Batch > MaxAdminRows {
		return fmt.Errorf("%w: got a Batch of %d, want 1 to %d", ErrConfig, w.options.Batch, MaxAdminRows)
	}
	if w.options.Resume == "" {
		r, err := w.ask(ctx, admin.SchemaEvent, admin.Request{})
		w.done = admin.Checkpoint{Kind: w.kind, Schema: r.Schema}
		return err
	}
	done, err := admin.ParseCheckpoint(w.options.Resume)
	switch {
	case err != nil:
		return fmt.Errorf("%w: Resume: %v", ErrConfig, err)
	case done.Kind != w.kind:
		return fmt.Errorf("%w: Resume belongs to the kind %q", ErrConfig, done.Kind)
	}
	w.done = done
	w.resume = w.options.Resume
	return w.checkSchema(ctx)
}

// checkSchema fails if a deployment may have undone the earlier batches.
func (w *rewriter) checkSchema(ctx context.Context) error {
	r, err := w.ask(ctx, admin.SchemaEvent, admin.Request{})
	if err == nil && !r.Schema.Matches(w.done.Schema) {
		err = admin.ErrSchema
	}
	if errors.Is(err, admin.ErrSchema) {
		w.resume = ""
	}
	return err
}

// walkStore rewrites the keys of a store's states, and then those of its documents.
func (w *rewriter) walkStore(ctx context.Context) error {
	for {
		page, err := w.ask(ctx, admin.ListEvent, admin.Request{Key: []byte(w.kind), Limit: w.options.Batch})
		if err != nil {
			return err
		}
		if err := w.rewriteBatch(ctx, page.Listed); err != nil {
			return err
		}
		switch at := &w.done.Position; {
		case len(page.NextCursor) > 0:
			at.Cursor = page.NextCursor
		case w.done.Schema.Documents && !at.Documents:
			*at = admin.Position{Documents: true}
		default:
			return nil
		}
		w.resume = w.done.Token()
		w.report(nil)
	}
}

// walkHosts rewrites the keys of a kind in memory mode, which have no order and so no cursor.
func (w *rewriter) walkHosts(ctx context.Context) error {
	// Finish the scan first, because it fails if any key moves while it is open.
	var keys []admin.NewState
	err := w.client.Scan(ctx, admin.Request{Kind: w.kind}, func(key string, _ []byte) bool {
		keys = append(keys, admin.NewState{Key: []byte(key)})
		return true
	})
	if err != nil {
		return err
	}
	for batch := range slices.Chunk(keys, w.options.Batch) {
		if err := w.rewriteBatch(ctx, batch); err != nil {
			return err
		}
		w.report(nil)
	}
	return nil
}

func (w *rewriter) rewriteBatch(ctx context.Context, keys []admin.NewState) error {
	err := w.persist(ctx, func(ctx context.Context) (err error) {
		keys, err = w.rewriteKeys(ctx, keys)
		return err
	})
	if err != nil {
		return err
	}
	return w.checkSchema(ctx)
}

// rewriteKeys makes one attempt. It returns the keys that remain, with the error of the last one.
func (w *rewriter) rewriteKeys(ctx context.Context, keys []admin.NewState) (remaining []admin.NewState, last error) {
	if len(keys) == 0 {
		return nil, nil
	}
	alarms, _ := wire.Marshal(w.done.Schema.Alarms) // an int always encodes
	r, err := w.do(ctx, admin.RewriteEvent, admin.Request{States: keys, Body: alarms})
	if err != nil {
		return keys, err
	}
	if len(r.Results) != len(keys) {
		return keys, fmt.Errorf("%w: got %d results for %d keys", genserver.ErrBadReply, len(r.Results), len(keys))
	}
	for i, result := range r.Results {
		key, err := string(keys[i].Key), result.Outcome.Err()
		if err != nil && !matchesAny(err, ErrBadState, ErrStateTooLarge, ErrDocument, ErrActivation, ErrKey) {
			remaining = append(remaining, keys[i])
			last = fmt.Errorf("key %q: %w", key, err)
			continue
		}
		w.count(key, result.Written, err)
	}
	return remaining, last
}

// count records the final result of a key.
func (w *rewriter) count(key string, upgraded bool, err error) {
	if !w.done.Position.Documents {
		w.done.Keys++
	}
	if upgraded {
		w.done.Upgraded++
	}
	if err == nil {
		return
	}
	w.done.Failed++
	if w.options.OnFailure != nil {
		w.options.OnFailure(key, err)
	}
}

// ask is like do with the repetitions of persist.
func (w *rewriter) ask(ctx context.Context, event string, q admin.Request) (r admin.Reply, err error) {
	err = w.persist(ctx, func(ctx context.Context) (err error) {
		r, err = w.do(ctx, event, q)
		return err
	})
	return r, err
}

func (w *rewriter) do(ctx context.Context, event string, q admin.Request) (admin.Reply, error) {
	q.Kind = w.kind
	q.Position = w.done.Position
	return w.client.Do(ctx, event, q)
}

// persist repeats a step while it fails because a key, a host or the store is slow or briefly unavailable.
func (w *rewriter) persist(ctx context.Context, step func(context.Context) error) error {
	var backoff flow.Backoff
	for timeout := rewriteTimeout; ; timeout = min(2*timeout, protocol.MaxTimeout) {
		attempt, cancel := context.WithTimeout(ctx, timeout)
		err := step(attempt)
		cancel()
		if !rewriteMayRetry(err) {
			return err
		}
		w.report(err)
		if !backoff.Wait(ctx, 5*time.Second, nil) {
			return fmt.Errorf("%w, after: %v", context.Cause(ctx), err)
		}
	}
}

func (w *rewriter) report(waiting error) {
	if w.options.Progress == nil {
		return
	}
	p := w.progress()
	p.Waiting = waiting
	w.options.Progress(p)
}

func (w *rewriter) progress() Rewritten {
	return Rewritten{Keys: w.done.Keys, Upgraded: w.done.Upgraded, Failed: w.done.Failed, Resume: w.resume}
}

// rewriteMayRetry reports whether a step that has failed with err can succeed without the operator's help.
func rewriteMayRetry(err error) bool {
	if matchesAny(err, transport.ErrTimeout, transport.ErrOverload, ErrStore, ErrUnknownOutcome, ErrConflict) {
		return true
	}
	if errors.As(err, new(*genserver.RequestError)) { // Admin.Node itself has not replied, and has no substitute
		return false
	}
	// A host has stopped during the step, and another takes its keys.
	return protocol.Unreachable(err) ||
		matchesAny(err, transport.ErrStopped, transport.ErrClosed, transport.ErrCanceled, transport.ErrNoServer)
}

func matchesAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}
