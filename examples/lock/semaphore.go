package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
)

const (
	kindName = "semaphore"
	maxSlots = 1000
	backoff  = 50 * time.Millisecond // between attempts
)

// These errors have codes, so errors.Is matches them on the caller's node.
var (
	errFull    = &transport.RemoteError{Code: "semaphore-full", Text: "all slots are held"}
	errExpired = &transport.RemoteError{Code: "lease-expired", Text: "the lease has expired or was released"}
	errInvalid = &transport.RemoteError{Code: "semaphore-invalid", Text: "invalid number of slots or TTL"}
)

// permanent lists the errors that another attempt cannot fix.
var permanent = []error{errExpired, errInvalid, entity.ErrKey, entity.ErrNoStore, transport.ErrClosed}

// A lease is the right to use one slot of a semaphore until it expires.
type lease struct {
	Slot    int       `cbor:"slot"`
	Token   uint64    `cbor:"token"`  // the fencing token, greater than that of every earlier lease
	Holder  string    `cbor:"holder"` // identifies one call of acquire across its retries
	Expires time.Time `cbor:"expires"`
}

// slots is the stored state of a semaphore. A slot whose lease has expired is free.
type slots struct {
	Leases []lease `cbor:"leases"`
}

// A request is the argument of every event.
type request struct {
	Holder string        `cbor:"holder"`
	Slots  int           `cbor:"slots"`
	TTL    time.Duration `cbor:"ttl"`
}

// semaphores returns the kind that every host starts, with the same store.
func semaphores(store entity.Store) entity.Kind[slots] {
	return entity.Kind[slots]{Name: kindName, Store: store, Init: func(_ context.Context, e *entity.Entity[slots]) error {
		entity.Update(e, "acquire", func(ctx context.Context, s *slots, r request) (lease, error) {
			if l := s.find(r.Holder); l != nil {
				return *l, nil // the reply to an earlier attempt was lost
			}
			slot, err := s.free(r)
			if err != nil {
				return lease{}, err
			}
			token, err := e.Fence(ctx)
			if err != nil {
				return lease{}, err
			}
			s.Leases[slot] = lease{Slot: slot, Token: token, Holder: r.Holder, Expires: time.Now().Add(r.TTL)}
			return s.Leases[slot], nil
		})
		entity.Update(e, "renew", func(_ context.Context, s *slots, r request) (lease, error) {
			l := s.find(r.Holder)
			if l == nil {
				return lease{}, errExpired
			}
			l.Expires = time.Now().Add(r.TTL)
			return *l, nil
		})
		entity.Update(e, "release", func(_ context.Context, s *slots, r request) (lease, error) {
			if l := s.find(r.Holder); l != nil {
				*l = lease{}
			}
			return lease{}, nil
		})
		return nil
	}}
}

// find returns the holder's unexpired lease, or nil.
func (s *slots) find(holder string) *lease {
	for i, l := range s.Leases {
		if l.Holder == holder && time.Now().Before(l.Expires) {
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
	client *entity.Client
	name   string
	slots  int
	ttl    time.Duration
}

// acquire waits for a free slot. If ctx ends first, a slot may have been granted to this
// call nevertheless, and stays held until it expires.
func (s semaphore) acquire(ctx context.Context) (lease, error) {
	return s.call(ctx, "acquire", rand.Text())
}

// renew extends a lease by the TTL from now. It fails with errExpired if that is too late.
func (s semaphore) renew(ctx context.Context, l lease) (lease, error) {
	return s.call(ctx, "renew", l.Holder)
}

// release frees the slot of a lease. It does nothing if the lease has expired.
func (s semaphore) release(ctx context.Context, l lease) error {
	_, err := s.call(ctx, "release", l.Holder)
	return err
}

// call repeats a request until it succeeds, fails permanently or ctx ends. Every event is
// idempotent, so a request whose outcome is unknown may be repeated too.
func (s semaphore) call(ctx context.Context, event, holder string) (lease, error) {
	for {
		l, err := entity.Call[lease](ctx, s.client, s.name, event, request{holder, s.slots, s.ttl})
		if err == nil || slices.ContainsFunc(permanent, func(p error) bool { return errors.Is(err, p) }) {
			return l, err
		}
		select {
		case <-ctx.Done():
			return lease{}, fmt.Errorf("%s %s: %w; last attempt: %w", event, s.name, ctx.Err(), err)
		case <-time.After(backoff):
		}
	}
}
