package service

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/internal/random"
	"github.com/clusterluck/clusterluck/membership/internal/roster"
)

const (
	// beatInterval is the mean time between two renewals of an entry, and the limit of one.
	beatInterval = 5 * time.Second

	// briefWait limits the steps that hold up a start, a handshake or a shutdown.
	briefWait = 2 * time.Second

	// lookupInterval is the least time between two reads for unknown keys, which anyone can present.
	lookupInterval = time.Second / 4
)

var errUnregistered = errors.New("the peer is not registered in this database")

// A registration is one process's key pair, and its access to the record of the instances. An instance is a process
// that finds its cluster through a store. The record lists the address and public key of each. A registration is safe
// for concurrent use.
type registration struct {
	store   entity.Store
	id      string
	public  ed25519.PublicKey
	private ed25519.PrivateKey // exists only in this process's memory

	latest     atomic.Pointer[roster.Record] // stays valid during an outage
	unreadable atomic.Bool                   // the last read failed

	lookup    chan struct{} // a lock, held during a read for a key; guards the next fields
	lookedUp  time.Time     // when the last such read began
	lookupErr error
}

func newRegistration(store entity.Store, id string) *registration {
	r := &registration{store: store, id: id, lookup: make(chan struct{}, 1)}
	r.public, r.private, _ = ed25519.GenerateKey(nil) // the default source does not fail
	r.latest.Store(new(roster.Record))
	return r
}

// load returns a copy of the record. A process that can no longer write must still learn of deleted keys,
// so each read replaces the latest record.
func (r *registration) load(ctx context.Context) (roster.Record, uint64, error) {
	data, version, err := r.store.Load(ctx, roster.Kind, roster.Key)
	r.unreadable.Store(err != nil)
	if err != nil {
		return roster.Record{}, 0, fmt.Errorf("read the list of replicas: %w%.0w", err, entity.ErrStore)
	}
	record := roster.Parse(data)
	r.latest.Store(new(record))
	record.Entries = slices.Clone(record.Entries)
	return record, version, nil
}

// update commits a change of the record, which it repeats after a conflict. Its error is that of
// change, or wraps entity.ErrStore.
//
// All processes write the same record. If the losers of a conflict retried at once, they would collide
// again, and a slow process could lose every time. So each waits for a random time, whose limit doubles.
func (r *registration) update(ctx context.Context, change func(_ *roster.Record, version uint64) error) (roster.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, beatInterval)
	defer cancel()
	for limit := 20 * time.Millisecond; ; limit = min(2*limit, time.Second) {
		record, version, err := r.load(ctx)
		if err == nil {
			err = change(&record, version)
		}
		if err != nil {
			return roster.Record{}, err
		}
		_, err = r.store.Swap(ctx, roster.Kind, roster.Key, version, record.Marshal())
		if err == nil {
			r.latest.Store(&record)
			return record, nil
		}
		if !errors.Is(err, entity.ErrConflict) || !sleep(ctx, random.N(limit)) {
			return roster.Record{}, fmt.Errorf("write the list of replicas: %w%.0w", err, entity.ErrStore)
		}
	}
}

// unregister deletes the process's entry. After an error, the entry stays until it expires.
func (r *registration) unregister() error {
	ctx, cancel := context.WithTimeout(context.Background(), briefWait)
	defer cancel()
	_, err := r.update(ctx, func(record *roster.Record, _ uint64) error {
		record.Delete(r.id)
		return nil
	})
	return err
}

// addrs returns the addresses of the instances, in order of arrival.
func (r *registration) addrs() (addrs []string) {
	for _, e := range r.latest.Load().Entries {
		if e.Addr != "" {
			addrs = append(addrs, e.Addr)
		}
	}
	return addrs
}

// verify returns nil if the record of the instances has the given public key, and errUnregistered if it certainly lacks
// the key. Any other error means that verify could not find out.
//
// A new instance registers and connects at once, so the cached record usually lacks its key. verify then reads the
// store. Anyone can present an unknown key, so the reads are lookupInterval apart, and handshakes share them.
func (r *registration) verify(ctx context.Context, key ed25519.PublicKey) error {
	if r.latest.Load().HasKey(key) {
		return nil
	}

	// Take the lock that lets one handshake at a time read the store.
	asked := time.Now()
	select {
	case r.lookup <- struct{}{}:
		defer func() { <-r.lookup }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}

	// Another handshake may have read the store meanwhile. A peer registers before it connects, so a read that began
	// after asked is conclusive. An earlier read may have missed the peer's entry.
	readSinceAsked := r.lookedUp.After(asked)
	if !readSinceAsked && !r.latest.Load().HasKey(key) {
		if !sleep(ctx, time.Until(r.lookedUp.Add(lookupInterval))) {
			return context.Cause(ctx)
		}
		r.lookedUp = time.Now()
		// Other handshakes share the result, so this peer must not be able to cancel the read.
		r.lookupErr = r.refresh(context.WithoutCancel(ctx))
	}

	switch {
	case r.latest.Load().HasKey(key):
		return nil
	case r.lookupErr != nil:
		return r.lookupErr
	}
	return errUnregistered
}

func (r *registration) refresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, briefWait)
	defer cancel()
	_, _, err := r.load(ctx)
	return err
}

// sleep waits for d, and reports false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}
