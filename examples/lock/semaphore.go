package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

const (
	kindName = "semaphore"
	maxSlots = 1000
	backoff  = 50 * time.Millisecond // between attempts
)

// These errors have codes, so errors.Is matches them on the caller's node.
var (
	errFull    = genserver.NewError("semaphore-full", "all slots are held")
	errExpired = genserver.NewError("lease-expired", "the lease has expired or was released")
	errInvalid = genserver.NewError("semaphore-invalid", "invalid number of slots or TTL")
)

// A lease is the right to use one slot of a semaphore until it expires.
type lease struct {
	Slot    int       `cbor:"slot"`
	Token   uint64    `cbor:"token"` // the fencing token, greater than that of every earlier lease
	Expires time.Time `cbor:"expires"`
}

// slots is the stored state of a semaphore. A slot whose lease has expired is free.
type slots struct {
	Leases []lease `cbor:"leases"`
	Token  uint64  `cbor:"token"` // the last one issued
}

// A request is the argument of every method.
type request struct {
	Token uint64        `cbor:"token"` // identifies the lease to renew or release
	Slots int           `cbor:"slots"`
	TTL   time.Duration `cbor:"ttl"`
}

var (
	acquire = entity.Method[request, lease]{Kind: kindName, Name: "acquire"}
	renew   = entity.Method[request, lease]{Kind: kindName, Name: "renew"}
	release = entity.Method[request, struct{}]{Kind: kindName, Name: "release"}
)

// semaphores returns the kind that every host starts, with the same store.
func semaphores(store entity.Store) entity.Kind[slots] {
	return entity.Kind[slots]{Name: kindName, Store: store, Handlers: []entity.Handler[slots]{
		entity.Handle(acquire, func(_ context.Context, tx *entity.Tx[slots], r request) (lease, error) {
			s := tx.State
			slot, err := s.free(r)
			if err != nil {
				return lease{}, err
			}

			// A counter alone would go back when the state is restored from a backup, and the time
			// alone when the key moves to a host whose clock is behind. The caller receives the
			// token only once it has committed.
			s.Token = max(s.Token+1, uint64(time.Now().UnixMicro()))
			s.Leases[slot] = lease{Slot: slot, Token: s.Token, Expires: time.Now().Add(r.TTL)}
			return s.Leases[slot], nil
		}),
		entity.Handle(renew, func(_ context.Context, tx *entity.Tx[slots], r request) (lease, error) {
			l := tx.State.find(r.Token)
			if l == nil {
				return lease{}, errExpired
			}
			l.Expires = time.Now().Add(r.TTL)
			return *l, nil
		}),
		entity.Handle(release, func(_ context.Context, tx *entity.Tx[slots], r request) (struct{}, error) {
			if l := tx.State.find(r.Token); l != nil {
				*l = lease{}
			}
			return struct{}{}, nil
		}),
	}}
}

// find returns the unexpired lease that has the token, or nil.
func (s *slots) find(token uint64) *lease {
	for i, l := range s.Leases {
		if l.Token == token && time.Now().Before(l.Expires) {
			return &s.Leases[i]
		}
	}
	return nil
}

// free returns a free slot. The first request fixes the number of slots.
func (s *slots) free(r request) (int, error) {
	if r.TTL <= 0 || r.Slots < 1 || r.Slots > maxSlots {
		return 0, fmt.Errorf("got %d slots and a TTL of %v: %w", r.Slots, r.TTL, errInvalid)
	}
	if len(s.Leases) == 0 {
		s.Leases = make([]lease, r.Slots)
	}
	if r.Slots != len(s.Leases) {
		return 0, fmt.Errorf("got %d slots, want %d: %w", r.Slots, len(s.Leases), errInvalid)
	}
	slot := slices.IndexFunc(s.Leases, func(l lease) bool { return !time.Now().Before(l.Expires) })
	if slot < 0 {
		return 0, errFull
	}
	return slot, nil
}

// A semaphore is a client of one named semaphore. A lock is a semaphore with one slot.
// It is safe for concurrent use. Waiters poll, and are not served in order.
type semaphore struct {
	node  *membership.Cluster
	name  string
	slots int
	ttl   time.Duration
}

// acquire waits for a free slot. After entity.ErrUnknownOutcome, a slot may have been
// granted to this call nevertheless, and stays held until it expires.
func (s semaphore) acquire(ctx context.Context) (lease, error) {
	for {
		l, err := acquire.Call(ctx, s.node, s.name, request{Slots: s.slots, TTL: s.ttl})
		if !errors.Is(err, errFull) {
			return l, err
		}
		select {
		case <-ctx.Done():
			return lease{}, fmt.Errorf("acquire %s: %w; last attempt: %w", s.name, ctx.Err(), err)
		case <-time.After(backoff):
		}
	}
}

// renew extends a lease by the TTL from now. It fails with errExpired if that is too late.
func (s semaphore) renew(ctx context.Context, l lease) (lease, error) {
	return renew.Call(ctx, s.node, s.name, request{Token: l.Token, TTL: s.ttl})
}

// release frees the slot of a lease. It does nothing if the lease has expired.
func (s semaphore) release(ctx context.Context, l lease) error {
	_, err := release.Call(ctx, s.node, s.name, request{Token: l.Token})
	return err
}
