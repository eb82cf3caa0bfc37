package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// replyTime is the most that a read leaves of its caller's time, for the reply to travel.
const replyTime = 250 * time.Millisecond

// A Client is a host's connection to its [Backend]. It is safe for concurrent use.
type Client struct {
	// Outcomes records the results of the client's operations.
	Outcomes *Outcomes

	// Fence fails the client's reads and writes while its store is known to be the wrong one.
	Fence *Fence

	// Clock corrects the times of alarms. Its offset is zero until it has been measured.
	Clock Clock

	setbacks setbacks

	backend Backend
	timeout time.Duration // of a read, and of a write whose caller has no later deadline
	commits atomic.Uint64
}

// NewClient returns a client of b.
func NewClient(b Backend) *Client {
	return &Client{Outcomes: newOutcomes(), Fence: newFence(), backend: b, timeout: TimeoutOf(b)}
}

// Read returns the stored record of key. Its error wraps ErrStore, but not the store's error, whose
// code would be mistaken for the call's.
//
// Read gives up shortly before the deadline of ctx. The caller then learns that the store has failed
// and that nothing was written, whereas its own timeout would leave the outcome unknown.
func (c *Client) Read(ctx context.Context, key string) (Record, error) {
	return c.read(ctx, key, Backend.Fetch)
}

// ReadVersion is like [Client.Read] for only the version.
func (c *Client) ReadVersion(ctx context.Context, key string) (uint64, error) {
	return c.read(ctx, key, Backend.FetchVersion)
}

// read calls fetch with the client's time limit, and records the outcome. Its error wraps ErrStore.
func (c *Client) read[T any](ctx context.Context, key string, fetch func(Backend, context.Context, string) (T, error)) (T, error) {
	var zero T
	if err := c.Fence.Err(); err != nil { // the store is known to be the wrong one
		return zero, NoEffect(err)
	}
	timeout := c.timeout
	if deadline, ok := ctx.Deadline(); ok { // leave the caller time to receive the error
		left := time.Until(deadline)
		timeout = min(timeout, left-min(left/10, replyTime))
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	c.Outcomes.sent() // starts the timer that detects a silent store
	r, err := fetch(c.backend, ctx, key)
	if err == nil {
		c.Outcomes.readSucceeded()
		return r, nil
	}

	// A failure counts against the store, unless the caller has canceled the read or has cut its time short.
	switch {
	case ctx.Err() == context.Canceled:
	case ctx.Err() != nil && timeout < c.timeout: // the caller's deadline may be too short for any store
		err = describeLimit(ctx, err, timeout, "the caller's deadline")
		c.Outcomes.suspect() // asks for a probe, without counting a failure
	default:
		err = describe(ctx, err, timeout)
		c.Outcomes.fail(err)
	}
	return zero, NoEffect(err)
}

// Write applies w, unless ctx is done. Once it has begun, it outlasts ctx: giving up would only
// make the outcome unknown, and the next update would have to load the state. The error is
// ErrConflict, or wraps ErrDocument, ErrStore or ErrUnknownOutcome.
func (c *Client) Write(ctx context.Context, w Commit) (version uint64, err error) {
	if err := cmp.Or(ctx.Err(), c.Fence.Err()); err != nil {
		return 0, NoEffect(err)
	}
	timeout := c.timeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = max(timeout, time.Until(deadline))
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()

	w.Alarm = c.Clock.storedAlarm(w.Alarm) // earlier if the store's clock is behind, so that the alarm is not late

	// The fence may check, concurrently with the write, that the client still uses the right database.
	checkDone := c.Fence.beginWrite()
	c.Outcomes.sent() // starts the timer that detects a silent store
	version, err = c.backend.Commit(ctx, w)
	switch {
	case err == nil:
		c.commits.Add(1)
		c.Outcomes.writeSucceeded(&w)
		if err := c.Fence.endWrite(checkDone); err != nil { // the write may have gone to the wrong database
			return 0, fmt.Errorf("%w: %v", protocol.ErrUnknownOutcome, err)
		}
		return version, nil
	case errors.Is(err, protocol.ErrConflict):
		c.Outcomes.replied()
		return 0, protocol.ErrConflict
	case errors.Is(err, protocol.ErrDocument): // the fault of one key, in a store that works
		c.Outcomes.replied()

		// The store's error may already begin with the text of ErrDocument, which must appear only once.
		return 0, fmt.Errorf("%w: %s", protocol.ErrDocument, strings.Replace(err.Error(), protocol.ErrDocument.Error()+": ", "", 1))
	}

	// The write has failed. It is without effect only if the store says so.
	err = describe(ctx, err, timeout)
	c.Outcomes.writeFailed(&w, err)
	if errors.Is(err, protocol.ErrStore) {
		return 0, NoEffect(err)
	}
	return 0, fmt.Errorf("%w: %v", protocol.ErrUnknownOutcome, err)
}

// Polled records that the node has read the store's queue between began and ended, and that the store's
// time was now. That saves the host its own probes and measurements.
func (c *Client) Polled(now, began, ended time.Time) {
	c.Outcomes.readSucceeded()
	c.Clock.observe(now, began, ended)
	c.setbacks.observe(sample{now, began, ended})
}

// Commits returns the number of writes that have succeeded.
func (c *Client) Commits() uint64 { return c.commits.Load() }

// NoEffect returns an error that wraps only ErrStore, and has the text of cause.
func NoEffect(cause error) error {
	return fmt.Errorf("%w: %s", protocol.ErrStore, strings.TrimPrefix(cause.Error(), protocol.ErrStore.Error()+": "))
}

// ReadError returns the error of a store's read as an operator receives it, or nil. It wraps only ErrStore, because
// the code of the store's error would be mistaken for that of the operator's request.
func ReadError(err error) error { return withCode(protocol.ErrStore, err) }

// WriteError is like [ReadError] for a change, which may have taken effect. It wraps ErrUnknownOutcome.
func WriteError(err error) error { return withCode(protocol.ErrUnknownOutcome, err) }

func withCode(code, cause error) error {
	if cause == nil {
		return nil
	}
	return fmt.Errorf("%w: %v", code, cause)
}
