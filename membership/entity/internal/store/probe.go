package store

import (
	"context"
	"crypto/rand"
	"errors"
	"sync/atomic"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// ProbeKey returns one of 32 keys at random, so that a write which hangs does not block the next
// probe, and the records do not grow with the number of hosts.
func ProbeKey() string { return "probe/" + rand.Text()[:1] }

// ProbeRead checks that the store serves a read.
func ProbeRead(ctx context.Context, b Backend) error {
	_, err := ForProbes(b).Fetch(ctx, ProbeKey())
	return err
}

// ProbeWrite checks that the store serves a read and a write.
func ProbeWrite(ctx context.Context, b Backend) error {
	b = ForProbes(b)
	key := ProbeKey()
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
