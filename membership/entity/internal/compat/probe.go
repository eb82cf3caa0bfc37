package compat

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// errOtherRow reports that the lease methods of a store do not undo what its Commit does to a row.
var errOtherRow = errors.New("the row that Reschedule returns is not the one that Commit wrote")

// ProbeLeases checks that a store's lease methods return a message as it was committed. It also reports whether they
// apply store.QueueChange.Mark, which sets the microseconds of a row's Due.
//
// ProbeLeases repeats the check after an error that may be temporary. If the store stays unavailable for the whole of
// its timeout, the error wraps ErrStore.
func ProbeLeases(ctx context.Context, b store.Backend, l store.Leases) (appliesMarks bool, _ error) {
	const (
		minTries   = 4
		firstPause = 100 * time.Millisecond
	)
	deadline := time.Now().Add(store.TimeoutOf(b))
	unavailable := false
	for try := 1; ; try++ {
		markApplied, err := probeLeases(ctx, store.Limited(b), l)

		// Try until the deadline only if some attempt has failed with ErrStore. Any other error may mean that the store
		// rejects the check, and then more than minTries attempts would only delay the start.
		unavailable = unavailable || errors.Is(err, protocol.ErrStore)
		mayRecover := unavailable && time.Now().Before(deadline)
		switch {
		case err == nil, errors.Is(err, errOtherRow): // the check has a result, which another try would not change
			return markApplied, err
		case ctx.Err() != nil, errors.Is(err, context.DeadlineExceeded): // the caller's time or the store's timeout is over
			return false, store.NoEffect(err) // wraps ErrStore
		case try >= minTries && !mayRecover:
			return false, err
		}
		select {
		case <-time.After(firstPause << min(try, minTries)):
		case <-ctx.Done(): // skips the pause; the next iteration returns
		}
	}
}

// probeLeases sends a message to a key of [store.OwnKind], leases it, and consumes it.
func probeLeases(ctx context.Context, b store.LimitedBackend, l store.Leases) (marks bool, _ error) {
	const mark = 123_457
	sent := store.Message{ID: protocol.NewMessageID(), Kind: store.OwnKind, Key: store.ProbeKey(), Method: "probe", Body: []byte(rand.Text())}
	if err := commitProbe(ctx, b, store.Commit{Key: sent.Key, Send: []store.Message{sent}}); err != nil {
		return false, err
	}
	rows, err := store.Within(ctx, b.Limit, func(ctx context.Context) ([]store.Message, error) {
		return l.Reschedule(ctx, []store.QueueChange{{ID: sent.ID, WithBody: true, Mark: mark}})
	})
	if err == nil && (len(rows) != 1 || !sameContent(rows[0], sent)) {
		err = errOtherRow
	}
	marks = err == nil && rows[0].Due.Nanosecond() == mark*int(time.Microsecond)
	return marks, errors.Join(err, commitProbe(ctx, b, store.Commit{Key: sent.Key, Consume: []string{sent.ID}}))
}

func sameContent(a, b store.Message) bool {
	return a.Kind == b.Kind && a.Key == b.Key && a.Method == b.Method && bytes.Equal(a.Body, b.Body)
}

// commitProbe applies c to the current version of a probe's record, which other hosts also write.
func commitProbe(ctx context.Context, b store.Backend, c store.Commit) error {
	const maxTries = 10
	c.State = []byte(rand.Text())
	for try := 1; ; try++ {
		r, err := b.Fetch(ctx, c.Key)
		if err != nil {
			return err
		}
		c.Old = r.Version
		_, err = b.Commit(ctx, c)
		if !errors.Is(err, protocol.ErrConflict) || try == maxTries {
			return err
		}
	}
}
