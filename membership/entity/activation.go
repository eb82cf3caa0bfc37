package entity

import (
	"container/heap"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// An activation has exclusive use of a record's state, to run its server or to merge it.
type activation struct {
	host   *Host
	record *record
	ready  chan struct{} // closed when Kind.Init has returned
	killed chan struct{} // closed by the first kill, which does not wait for Kind.Init
	err    error         // the result of starting; valid once ready is closed
	done   chan struct{} // closed when the state is back in the record

	stopping atomic.Bool   // calls are turned back with errRetry
	lastCall atomic.Uint64 // Host.calls at the last call
	watchers watchers

	// Guarded by Host.mu.
	watchdog
	server   *genserver.Server
	created  time.Duration
	unmerged int         // the duplicates that it has yet to merge
	started  bool        // Kind.Init has succeeded
	limited  bool        // counts toward maxActive
	index    int         // in Host.lru, or -1
	rank     uint64      // lastCall when the position in Host.lru was last fixed
	first    uint64      // lastCall before any call
	killer   *time.Timer // set by evacuate

	mu      sync.Mutex
	work    work
	meter   meter
	saved   []byte // the state after the last update; written only by the activation
	revoked bool   // saved may no longer change
}

// commit makes state the saved one, and calls then, which may be nil, before a kill can intervene.
// It reports false if the activation was killed.
func (a *activation) commit(state []byte, then func()) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.revoked {
		if a.saved = state; then != nil {
			then()
		}
	}
	return !a.revoked
}

func (a *activation) isRevoked() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.revoked
}

// savedState returns a copy of the state after the last update.
func (a *activation) savedState() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return string(a.saved)
}

func (h *Host) handleActivate(ctx context.Context, from genserver.From, key []byte) (activateReply, error) {
	if err := CheckKey(string(key)); err != nil {
		return activateReply{}, err
	}
	release, ok := h.waiting.admit(string(key), h.canActivate(string(key)), h.maxQueue)
	if !ok {
		h.count(&h.stats.Refused)
		return activateReply{Code: codeOf(transport.ErrOverload), Text: fmt.Sprintf("calls waiting for activation exceed their share of the limit of %d", h.maxQueue)}, nil
	}
	return genserver.Async(ctx, from, func(ctx context.Context) (activateReply, error) {
		defer release()
		a, err := h.activate(ctx, string(key), ctx)
		switch {
		case err == nil:
			return activateReply{}, nil
		case a != nil:
			return activateReply{Code: codeOf(ErrActivation), Text: wire.Cut(err.Error(), wire.TextMax), Cause: wire.Cut(codeOf(err), wire.CodeMax)}, nil
		}
		return activateReply{Code: codeOf(err), Text: err.Error()}, nil
	})
}

// canActivate reports whether key can start without waiting for another host.
func (h *Host) canActivate(key string) bool {
	h.lock()
	defer h.unlock()
	return h.available(key, h.records[key])
}

// available implements canActivate. The record r is nil if the host has none. h.mu must be held.
func (h *Host) available(key string, r *record) bool {
	if r != nil {
		return !r.sealed
	}
	return h.store != nil || h.settler.mayCreate(key)
}

// activate waits until the entity of key runs. If it starts the entity, Kind.Init runs on
// behalf of caller, which may be nil. It returns the activation together with an error if the
// entity failed to start, and errRetry if the host does not own the key or ctx is done.
func (h *Host) activate(ctx context.Context, key string, caller context.Context) (*activation, error) {
	for b := backoff(0); ctx.Err() == nil; {
		h.lock()
		a, wait, err := h.tryActivate(key, caller)
		h.unlock()
		switch {
		case err != nil:
			return nil, err
		case a == nil:
			b.wait(ctx, pollMax, wait)
			continue
		}
		select {
		case <-a.ready:
			if a.err != errRetry {
				return a, a.err
			}
		case <-a.killed:
		case <-wait:
		case <-ctx.Done():
		}
	}
	return nil, errRetry
}

// tryActivate returns the starting or running activation of key, if there can be one now,
// and a channel that is closed when another attempt is worthwhile. h.mu must be held.
func (h *Host) tryActivate(key string, caller context.Context) (a *activation, wait <-chan struct{}, err error) {
	if h.view.owner(key) != h.self || h.life.Err() != nil || h.cluster.CheckRouting() != nil {
		return nil, nil, errRetry
	}
	r, now, pinned := h.records[key], h.now(), h.pinned[key]
	if r != nil && h.dropIfExpired(r, now) {
		r = nil
	} else if r != nil {
		r.used = now // a state does not expire while a call waits for it
	}
	switch {
	case r != nil && r.active != nil && r.active.stopping.Load():
		return nil, r.active.done, nil
	case r != nil && r.active != nil:
		return r.active, h.changed, nil
	case !h.available(key, r):
		return nil, h.changed, nil
	case r == nil && h.store == nil && !pinned && len(h.records) >= h.maxKeys:
		h.stats.Refused++
		return nil, nil, fmt.Errorf("%w: host %s has reached the limit of %d", ErrTooManyKeys, h.self, h.maxKeys)
	case !pinned && h.servers >= h.maxActive:
		// If entities of this kind wait for the caller, they may be all that could be evicted.
		if stopped := h.evict(now); caller == nil || !genserver.IsWaiting(caller, "$"+h.name) {
			return nil, stopped, nil
		}
	}
	if r == nil {
		r = h.add(key, "", now, h.view.alone)
	}
	a = h.newActivation(r)
	if !pinned {
		h.servers++
		a.limited = true
		heap.Push(&h.lru, a)
	}
	a.timer = time.AfterFunc(h.checkInterval(a), func() { h.check(a) })
	a.begin(caller)
	go h.serve(a, caller)
	return a, h.changed, nil
}

// newActivation moves the state of r into an activation. h.mu must be held.
func (h *Host) newActivation(r *record) *activation {
	a := &activation{
		host: h, record: r, ready: make(chan struct{}), killed: make(chan struct{}), done: make(chan struct{}),
		created: h.now(), index: -1, first: h.calls.Add(1), saved: []byte(r.state),
	}
	a.rank, a.sampled, a.sampledAt = a.first, a.first, h.now()
	a.lastCall.Store(a.first)
	r.active, r.state = a, ""
	h.stats.Active++
	return a
}

// serve starts the server of an activation.
func (h *Host) serve(a *activation, caller context.Context) {
	name := serverName(h.name, a.record.key, "")
	_, err := genserver.Start(h.cluster.Kernel(), name, func(ctx context.Context, s *genserver.Server) error {
		h.lock()
		a.server = s
		h.unlock()
		a.mu.Lock()
		a.meter.server = s
		a.mu.Unlock()
		if a.stopping.Load() {
			return errRetry
		}
		s.OnStop(func(reason error) {
			if crash, ok := errors.AsType[*genserver.CrashError](reason); ok {
				h.reportCrash(crash)
			}
			a.stopping.Store(true)
			go func() {
				<-s.Done() // the name must be free before the next activation
				<-a.ready
				a.watchers.close()
				h.finish(a)
			}()
		})
		if err := s.SetMailbox(genserver.Mailbox{Len: h.maxQueue, Policy: genserver.Reject}); err != nil {
			return err
		}
		if caller != nil {
			ctx = genserver.OnBehalfOf(ctx, caller)
		}
		if err := h.code.init(ctx, s, a); err != nil {
			return err
		}
		h.lock()
		defer h.unlock()
		a.started, a.sampledAt = true, h.now()
		a.end(len(a.saved))
		return nil
	})
	h.lock()
	if err != nil && (a.killer != nil || a.record.active != a || errors.Is(err, errRetry)) { // moved or killed during Init
		a.err = errRetry
	} else {
		a.err = errors.Unwrap(err)
	}
	h.unlock()
	if err != nil {
		h.finish(a)
	}
	close(a.ready)
}

func (h *Host) reportCrash(crash *genserver.CrashError) {
	h.log.Error("entity crashed", "err", crash, "stack", string(crash.Stack))
	h.count(&h.stats.Crashed)
}

// stop lets the running handler finish, and then makes the entity dormant. Queued calls
// are turned back, so a long queue cannot delay it. h.mu must be held.
func (h *Host) stop(a *activation) {
	if a.index >= 0 {
		heap.Remove(&h.lru, a.index)
	}
	if !a.stopping.Swap(true) && a.server != nil {
		go func(s *genserver.Server) {
			a.watchers.close()
			s.Stop(context.Background())
		}(a.server)
	}
}

// evacuate is like stop, but kills a handler that is stuck. h.mu must be held.
func (h *Host) evacuate(a *activation) {
	h.stop(a)
	if a.killer == nil {
		h.evacuating[a] = h.now()
		a.killer = time.AfterFunc(stuckAfter, func() { h.killStuck(a, stuckAfter) })
	}
}

// kill ends an activation without waiting for its handler, which can no longer commit.
func (h *Host) kill(a *activation) {
	h.lock()
	s := a.server
	h.unlock()
	a.mu.Lock()
	first := !a.revoked
	a.revoked = true // before the handler sees its context end
	a.mu.Unlock()
	a.stopping.Store(true)
	if first {
		defer close(a.killed)
	}
	if s != nil {
		s.Kill()
	}
	h.finish(a)
}

// finish returns the state of an activation to its record. Further calls do nothing.
func (h *Host) finish(a *activation) {
	h.lock()
	defer h.unlock()
	r := a.record
	if r.active != a {
		return
	}
	a.stopping.Store(true)
	h.stop(a)
	for _, t := range []*time.Timer{a.timer, a.killer} {
		if t != nil {
			t.Stop()
		}
	}
	a.mu.Lock()
	a.revoked, r.state = true, string(a.saved)
	a.mu.Unlock()
	h.sample(a)
	a.closeMeter()
	delete(h.evacuating, a)
	if a.unmerged > 0 {
		h.losses.add(a.unmerged, causeMerge)
		a.unmerged = 0
	}
	r.active = nil
	h.stats.Active--
	if a.limited {
		h.servers--
	}
	h.place(r)
	close(a.done)
}

// keepActive keeps a pinned key active whenever the host owns it, until the host closes.
func (h *Host) keepActive(key string) {
	for b := backoff(0); ; {
		h.lock()
		wake := h.viewCtx.Done()
		h.unlock()
		began := h.now()
		if a, err := h.activate(h.life, key, nil); err == nil {
			<-a.done
			if h.now()-began > time.Second {
				b = 0
			}
		} else if err != errRetry {
			h.log.Error("failed to activate a pinned entity", "key", key, "err", err)
		}
		if !b.wait(h.life, time.Second, wake) {
			return
		}
	}
}
