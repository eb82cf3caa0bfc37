package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
)

const (
	// storeRetryInterval is the time between two attempts to start a kind whose store fails.
	storeRetryInterval = time.Second

	// storeReportInterval is the time between two warnings about such a kind.
	storeReportInterval = time.Minute
)

// A Store opens an [entity.Store] when the first kind needs it, so that the service starts, and its
// probes answer, while the database is unavailable. Create one with [NewStore]. It is safe for
// concurrent use.
type Store struct {
	// OpenTimeout limits one attempt to open the store, whose database may never reply. Set it
	// before the first use. The default is 30 seconds.
	OpenTimeout time.Duration

	open func(context.Context) (entity.Store, error)

	turn   chan struct{} // a lock, held while open runs; guards the next fields
	opened bool
	store  entity.Store
}

// NewStore returns a Store that calls open until that succeeds. Each call has OpenTimeout. The function
// is called again if it runs out of time or its error wraps [entity.ErrStore], as that of
// pgstore.NewTx does while the server is down or has no free connection. Any other error ends [Run].
// If open returns a nil store, the kinds run in memory mode.
func NewStore(open func(context.Context) (entity.Store, error)) *Store {
	return &Store{open: open, turn: make(chan struct{}, 1)}
}

// HostWithStore is like [Host], but replaces k.Store with the store that s opens. Any number of kinds
// can share s.
func HostWithStore[S any](k entity.Kind[S], s *Store) Kind {
	return func(ctx context.Context, node *membership.Cluster) (*entity.Host, error) {
		store, err := s.Open(ctx)
		if err != nil {
			return nil, fmt.Errorf("open the store of %q: %w", k.Name, err)
		}
		stored := k
		stored.Store = store
		return entity.Start(ctx, node, stored)
	}
}

// Open returns the store that the function of [NewStore] has opened, and makes one attempt to open it if
// necessary.
func (s *Store) Open(ctx context.Context) (entity.Store, error) {
	if s == nil || s.open == nil {
		return nil, fmt.Errorf("the Store has no function that opens it: %w", membership.ErrConfig)
	}
	if s.OpenTimeout < 0 {
		return nil, fmt.Errorf("the Store's OpenTimeout is negative: %w", membership.ErrConfig)
	}

	// Kinds start concurrently, and only one of them opens the store.
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if s.opened {
		return s.store, nil
	}

	timeout := cmp.Or(s.OpenTimeout, 30*time.Second)
	attempt, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	// An attempt that has timed out wraps ErrStore, which makes the service try again.
	store, err := s.open(attempt)
	switch {
	case err == nil:
		s.store, s.opened = store, true
		return store, nil
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case attempt.Err() != nil:
		return nil, fmt.Errorf("%w: no reply within the Store.OpenTimeout of %v: %w", entity.ErrStore, timeout, err)
	}
	return nil, err
}

// Enqueuer is like [Store.Open] for an SQL store, which it returns for [entity.Method.Enqueue], also in a service
// without kinds. Call it before you begin a transaction, because opening may create tables.
func (s *Store) Enqueuer(ctx context.Context) (entity.TxEnqueuer, error) {
	store, err := s.Open(ctx)
	if err != nil {
		return nil, err
	}
	sender, ok := store.(entity.TxEnqueuer)
	if !ok {
		return nil, fmt.Errorf("got a store of type %T, want an entity.TxEnqueuer: %w", store, membership.ErrConfig)
	}
	return sender, nil
}

// awaitStore runs a step of the start, and repeats it while the store is unavailable. Exiting instead
// would only add the delays of a crash loop to the outage.
func (s *service) awaitStore(ctx context.Context, step func() error) error {
	var reported time.Time
	for {
		err := step()
		if !errors.Is(err, entity.ErrStore) {
			s.web.awaitsStore.Store(false)
			s.storeErr.Store(nil)
			return err
		}
		s.web.awaitsStore.Store(true)
		s.storeErr.Store(&err)
		if ctx.Err() == nil && time.Since(reported) >= storeReportInterval {
			s.log.Warn("waiting for the entity store", "err", err)
			reported = time.Now()
		}
		if !sleep(ctx, storeRetryInterval) {
			return context.Cause(ctx)
		}
	}
}
