package store

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// probeKey returns one of 32 keys at random, so that a write which hangs does not block the next
// probe, and the records do not grow with the number of hosts.
func probeKey() string { return "probe/" + rand.Text()[:1] }

// ProbeRead checks that the store serves a read.
func ProbeRead(ctx context.Context, b Backend) error {
	_, err := ForProbes(b).Fetch(ctx, probeKey())
	return err
}

// ProbeWrite checks that the store serves a read and a write.
func ProbeWrite(ctx context.Context, b Backend) error {
	b = ForProbes(b)
	key := probeKey()
	r, err := b.Fetch(ctx, key)
	if err == nil {
		_, err = b.Commit(ctx, Commit{Key: key, Old: r.Version, State: []byte(rand.Text())})
	}
	// A conflict shows that the store has just taken the write of another host.
	if err == nil || errors.Is(err, protocol.ErrConflict) {
		return nil
	}
	return err
}

// errOtherRow reports that the lease methods of a store do not undo what its Commit does to a row.
var errOtherRow = errors.New("the row that Reschedule returns is not the one that Commit wrote")

// ProbeLeases checks that a store's leases return a message as it was committed, and reports whether they
// apply QueueChange.Mark. It repeats the check after an error that may pass. If the store stays
// unavailable for its timeout, the error wraps ErrStore.
func ProbeLeases(ctx context.Context, b Backend, l Leases) (marks bool, _ error) {
	const (
		minTries   = 4
		firstPause = 100 * time.Millisecond
	)
	deadline := time.Now().Add(TimeoutOf(b))
	unavailable := false
	for try := 1; ; try++ {
		marks, err := probeLeases(ctx, probeBackend{b, TimeoutOf(b)}, l)

		// Other errors alone may mean that the store rejects the check, and then waiting only delays the start.
		unavailable = unavailable || errors.Is(err, protocol.ErrStore)
		mayRecover := unavailable && time.Now().Before(deadline)
		switch {
		case err == nil, errors.Is(err, errOtherRow):
			return marks, err
		case ctx.Err() != nil, errors.Is(err, context.DeadlineExceeded):
			return false, noEffect(err)
		case try >= minTries && !mayRecover:
			return false, err
		}
		select {
		case <-time.After(firstPause << min(try, minTries)):
		case <-ctx.Done():
		}
	}
}

// probeLeases sends a message to a key of [OwnKind], leases it, and consumes it.
func probeLeases(ctx context.Context, b probeBackend, l Leases) (marks bool, _ error) {
	const mark = 123_457
	sent := Message{ID: protocol.NewMessageID(), Kind: OwnKind, Key: probeKey(), Method: "probe", Body: []byte(rand.Text())}
	if err := commitProbe(ctx, b, Commit{Key: sent.Key, Send: []Message{sent}}); err != nil {
		return false, err
	}
	rows, err := within(ctx, b.limit, func(ctx context.Context) ([]Message, error) {
		return l.Reschedule(ctx, []QueueChange{{ID: sent.ID, WithBody: true, Mark: mark}})
	})
	if err == nil && (len(rows) != 1 || !sameContent(rows[0], sent)) {
		err = errOtherRow
	}
	marks = err == nil && rows[0].Due.Nanosecond() == mark*int(time.Microsecond)
	return marks, errors.Join(err, commitProbe(ctx, b, Commit{Key: sent.Key, Consume: []string{sent.ID}}))
}

func sameContent(a, b Message) bool {
	return a.Kind == b.Kind && a.Key == b.Key && a.Method == b.Method && bytes.Equal(a.Body, b.Body)
}

// commitProbe applies c to the current version of a probe's record, which other hosts also write.
func commitProbe(ctx context.Context, b Backend, c Commit) error {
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

// ProbeRead checks that the store serves a read of the client's kind. It records no outcome.
func (c *Client) ProbeRead(ctx context.Context) error { return ProbeRead(ctx, c.backend) }

// OptionalRecords is the [Backend] of [OwnKind] in a store that may reject that kind. A kind without
// handlers works without those records, so its store may have one table per kind, or a role that is
// limited to some kinds. It is safe for concurrent use.
type OptionalRecords struct {
	Backend
	accepted atomic.Bool
}

// Accepted reports whether the store has ever returned or taken a record of OwnKind.
func (o *OptionalRecords) Accepted() bool { return o.accepted.Load() }

// Fetch implements [Backend].
func (o *OptionalRecords) Fetch(ctx context.Context, key string) (Record, error) {
	r, err := o.Backend.Fetch(ctx, key)
	if err == nil && r.Version > 0 {
		o.accepted.Store(true)
	}
	return r, err
}

// Commit implements [Backend].
func (o *OptionalRecords) Commit(ctx context.Context, c Commit) (uint64, error) {
	version, err := o.Backend.Commit(ctx, c)
	if err == nil {
		o.accepted.Store(true)
	}
	return version, err
}
