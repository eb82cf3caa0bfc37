package service

import (
	"context"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/internal/roster"
	"github.com/clusterluck/clusterluck/transport"
)

// A Guest is a temporary key with which an operator's tool connects to the instances of [Start]. It
// is safe for concurrent use.
type Guest struct {
	registration *registration
	stop         context.CancelFunc
	stopped      chan struct{}
}

// NewGuest generates a key and registers it in the store, which must be writable. The key is renewed
// until [Guest.Close], and expires about 35 s after the process dies. ctx limits only the call. If the
// store fails, the error wraps [entity.ErrStore].
func NewGuest(ctx context.Context, store entity.Store) (*Guest, error) {
	if store == nil {
		return nil, fmt.Errorf("service: the store is nil: %w", membership.ErrConfig)
	}
	g := &Guest{registration: newRegistration(store, newID()), stopped: make(chan struct{})}
	if err := g.renew(ctx); err != nil {
		return nil, fmt.Errorf("service: %w", err)
	}
	ctx, g.stop = context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		defer close(g.stopped)
		for sleep(ctx, beatInterval) {
			_ = g.renew(ctx) // the next success restores the entry
		}
	}()
	return g, nil
}

func (g *Guest) renew(ctx context.Context) error {
	r := g.registration
	_, err := r.update(ctx, func(record *roster.Record, version uint64) error {
		record.Put(roster.Entry{ID: r.id, Key: r.public, Guest: true, Beat: version})
		return nil
	})
	return err
}

// Keys returns the value for transport.Config.Keys. It accepts only registered peers.
func (g *Guest) Keys() *transport.Keys {
	return &transport.Keys{Private: g.registration.private, Verify: g.registration.verify}
}

// Replicas returns the registered instances as of the last renewal, in order of arrival. Some may have
// died, so dial them concurrently. Replica.Unreachable is not set.
func (g *Guest) Replicas() []membership.Replica {
	return replicasOf(*g.registration.latest.Load(), nil)
}

// NoNetwork returns the IDs of those of [Guest.Replicas] that have set Config.NoNetwork.
func (g *Guest) NoNetwork() []string { return g.registration.latest.Load().NoNetwork() }

// Running returns the IDs of the instances that renew their registration during the call, which needs no
// connection to them. It takes up to 7 s. If the store fails, the error wraps [entity.ErrStore].
func (g *Guest) Running(ctx context.Context) ([]string, error) {
	deadline := time.Now().Add(beatInterval + briefWait)
	before, _, err := g.registration.load(ctx)
	for record := before; err == nil; record, _, err = g.registration.load(ctx) {
		var running []string
		replicas := replicasOf(record, nil)
		for _, r := range replicas {
			if before.Renewed(record.Entries[record.Index(r.ID)]) {
				running = append(running, r.ID)
			}
		}
		if len(running) == len(replicas) || time.Now().After(deadline) {
			return running, nil
		}
		if !sleep(ctx, lookupInterval) {
			return nil, context.Cause(ctx)
		}
	}
	return nil, fmt.Errorf("service: %w", err)
}

// Close deletes the key, which the instances notice within 6 s. It closes no connection.
func (g *Guest) Close() error {
	g.stop()
	<-g.stopped
	if err := g.registration.unregister(); err != nil {
		return fmt.Errorf("service: %w", err)
	}
	return nil
}
