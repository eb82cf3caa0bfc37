package entity

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
)

// importers is the number of concurrent writes for one batch of states.
const importers = 64

// hasStore reports whether an instance is known to be in store mode.
func hasStore(instance string) bool { return strings.Contains(instance, ".s") }

// migration lets hosts in store mode take over from hosts in memory mode. They write the
// states that arrive to the store, and treat a key that the store lacks as memory mode treats
// a missing state. No key may return to memory mode, where it would start empty.
//
// The fields require Host.mu.
type migration struct {
	host *Host

	// complete is set in store mode once a settlement has found only hosts with a store.
	complete bool

	// exposed is set once a host in memory mode may have gained a key that is in the store.
	// Such a host must not settle again.
	exposed bool

	// unmarked holds the instances of the first release that have sent states to this host in
	// store mode, and are therefore in memory mode.
	unmarked map[string]bool
}

// checkPeers returns an error if the host cannot start beside the other hosts. Host.mu must
// be held.
func (m *migration) checkPeers() error {
	h := m.host
	for id, instance := range h.view.announced() {
		switch _, storeID, stored := strings.Cut(instance, ".s"); {
		case id == h.self || !stored:
		case h.store == nil:
			return fmt.Errorf("%w: host %s has a Store, and this host has none", ErrConfig, id)
		case storeID != "" && h.storeID != "" && storeID != h.storeID:
			return fmt.Errorf("%w: host %s uses another Store; all hosts must share one database", ErrConfig, id)
		}
	}
	return nil
}

// follow applies a change of view. Host.mu must be held.
func (m *migration) follow(old *view) {
	h := m.host
	before, after := old.ring, h.view.ring
	stores, toMemory := false, before.Options() != after.Options()
	for was := range before.Nodes() {
		now, _ := after.Get(was.ID)
		stores = stores || hasStore(was.Meta)
		toMemory = toMemory || hasStore(was.Meta) && now.Weight < was.Weight
	}
	for now := range after.Nodes() {
		if was, _ := before.Get(now.ID); !hasStore(now.Meta) && (was.Meta != now.Meta || was.Weight < now.Weight) {
			toMemory, m.complete = true, false
		}
	}
	if stores && toMemory && !m.exposed {
		if m.exposed = true; h.store == nil && after.Has(h.self) {
			go h.log.Warn("this host has no Store, so calls to the keys that it gains wait for a host with one")
		}
	}
}

// awaitSuccessor blocks while this is the only host with a store, and a host of the first
// release still runs in memory mode. That host would restart this one's keys from zero.
func (m *migration) awaitSuccessor(ctx context.Context) error {
	h := m.host
	for h.life.Err() == nil {
		h.lock()
		endangered, succeeded, changed := "", !h.view.ring.Has(h.self), h.changed
		for n := range h.view.ring.Nodes() {
			succeeded = succeeded || n.ID != h.self && hasStore(n.Meta)
			if m.unmarked[n.Meta] {
				endangered = n.ID
			}
		}
		h.unlock()
		if succeeded || endangered == "" {
			break
		}
		select {
		case <-changed:
		case <-h.life.Done():
		case <-ctx.Done():
			return fmt.Errorf("no other host has a Store, and host %s would start the stored keys empty: %w", endangered, context.Cause(ctx))
		}
	}
	return nil
}

// fetch returns the stored record of an activation's key. It does not report the key as new
// while its state may be in the memory of another host.
func (m *migration) fetch(ctx context.Context, a *activation) (Record, error) {
	h, key := m.host, a.record.key
	for b := backoff(pollMax); ; {
		h.lock()
		settled, changed := m.complete || h.settler.mayCreate(key), h.changed
		h.unlock()
		r, err := h.read(ctx, key)
		if err != nil || settled || r.Version > 0 {
			return r, err
		}
		if a.stopping.Load() || !b.wait(ctx, 10*pollMax, changed) {
			return Record{}, errRetry
		}
	}
}

// awaitImports waits for a short time until the host has settled, because a host in memory mode
// that has just drained may still be sending its states.
func (m *migration) awaitImports(ctx context.Context) error {
	h := m.host
	ctx, cancel := context.WithTimeout(ctx, h.cluster.Kernel().CallTimeout())
	defer cancel()
	for b := backoff(0); ; {
		h.lock()
		settled, changed := m.complete || len(h.settler.settled) == 1 || !h.view.ring.Has(h.self), h.changed
		h.unlock()
		if settled {
			return nil
		} else if !b.wait(ctx, pollMax, changed) {
			return ErrMoving
		}
	}
}

// The progress of importing one state.
const (
	notImported = iota
	maybeImported
	imported
)

// An importing is the progress of one batch, which its sender may repeat.
type importing struct {
	turn   chan struct{} // full while an attempt runs
	states []uint8
}

// importBatch writes the states of b to the store, unless it has their keys. It takes all of
// them or fails, which makes the sender repeat the batch: a state that may have been written
// must not be served from memory again.
func (m *migration) importBatch(ctx context.Context, b batch, progress *importing) (handoffReply, error) {
	select {
	case progress.turn <- struct{}{}:
		defer func() { <-progress.turn }()
	case <-ctx.Done():
		return handoffReply{}, ctx.Err()
	}
	var (
		wg   sync.WaitGroup
		next atomic.Int64
		errs = make([]error, min(importers, len(b.entries)))
	)
	for w := range errs {
		wg.Go(func() {
			for i := int(next.Add(1)) - 1; i < len(b.entries) && errs[w] == nil; i = int(next.Add(1)) - 1 {
				errs[w] = m.importState(b.entries[i], &progress.states[i])
			}
		})
	}
	wg.Wait()
	h := m.host
	h.lock()
	defer h.unlock()
	h.broadcast()
	for _, err := range errs {
		if err != nil {
			return handoffReply{}, fmt.Errorf("cannot import a state: %v", err)
		}
	}
	reply := newHandoffReply(len(b.entries))
	for i := range b.entries {
		reply.take(i)
	}
	return reply, nil
}

func (m *migration) importState(e entry, progress *uint8) error {
	if *progress == imported {
		return nil
	}
	h := m.host
	c := Commit{Key: e.key, State: []byte(e.state)}
	if m := (meta{alarm: h.code.alarmOf(e.key, c.State)}); m.alarm != 0 {
		c.Meta, _ = m.appendTo(nil) // an integer can be encoded
		c.SetAlarm, c.Alarm = true, timeOfAlarm(m.alarm)
	}
	_, err := h.write(h.life, c)
	lost := false
	switch {
	case errors.Is(err, ErrUnknownOutcome):
		*progress = maybeImported
	case errors.Is(err, ErrConflict) && *progress == maybeImported:
		err = nil
	case errors.Is(err, ErrConflict):
		var stored Record
		stored, err = h.read(h.life, e.key)
		lost = string(stored.State) != e.state
	}
	if err != nil {
		return err
	}
	*progress = imported
	h.lock()
	defer h.unlock()
	if h.stats.MovedIn++; lost {
		h.losses.add(1, causeImport)
	}
	return nil
}
