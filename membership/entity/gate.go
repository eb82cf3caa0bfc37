package entity

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A run is the outcome of one call, message or alarm, before it is durable.
type run struct {
	result   result
	changed  bool      // it changed the state
	alarm    int64     // of the changed state
	rearm    bool      // it ran an alarm, so the next one starts without a backoff
	messages []Message // that it sent
}

// A gate commits the runs of one activation in store mode, and holds their replies until the
// state that they observed is durable. One commit is in flight at a time. The runs that
// finish meanwhile form a group, which shares the next.
type gate struct {
	active *activation

	mu       sync.Mutex
	progress sync.Cond // signaled when a group is taken, and when running ends
	running  bool      // a goroutine runs flush
	broken   bool      // a commit failed, so the entity's state and meta were never durable
	next     group
	held     int // replies in next and in flight
	meta     meta
	consumed recentSet // the IDs of the messages that runs have consumed
	latency  estimate  // of a commit

	// These fields describe the stored record. They belong to flush while it runs, and
	// otherwise to the entity's goroutine.
	version uint64
	alarm   int64
}

// A group is the runs that share a commit.
type group struct {
	replies []heldReply
	write   bool   // otherwise the commit only checks the version
	state   []byte // after the last run, if write is set
	rearm   bool
	send    []Message
	consume []string
	bytes   int // of send

	// Set by seal.
	alarm int64
	meta  []byte
	err   error // of encoding meta
}

// A heldReply is the answer to a call, once its group has committed.
type heldReply struct {
	ctx     context.Context
	from    genserver.From
	result  result
	changed bool
	seen    []byte // of a poll
	state   uint64 // for a poll, the hash of the state that it observed
}

// complete sets the outcome of the call's run, after which the entity has the given state.
func (h *heldReply) complete(r *run, state []byte) {
	if h.result, h.changed = r.result, r.changed; h.seen != nil {
		h.state = xxh3.Hash(state)
	}
}

func newGate(a *activation) *gate {
	g := &gate{active: a}
	g.progress.L = &g.mu
	return g
}

// admit reports whether a call may run on the entity's present state. The error is errShed if
// the call would miss its deadline, or too many replies are held.
func (g *gate) admit(ctx context.Context) (valid bool, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.next.bytes > maxMessageBytes || len(g.next.send) > MaxMessages {
		g.progress.Wait()
	}
	if g.held >= g.active.host.maxQueue || g.running && g.latency.misses(ctx) {
		return false, errShed
	}
	return !g.broken, nil
}

// wait blocks until no commit is open, and reports whether the entity's state is still valid.
func (g *gate) wait() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.running {
		g.progress.Wait()
	}
	return !g.broken
}

// reset adopts a record from the store. No commit may be open.
func (g *gate) reset(r Record) error {
	m, err := parseMeta(r.Meta)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.meta, g.version, g.alarm, g.broken = m, r.Version, m.alarm, err != nil
	return err
}

// commitLatency returns the usual duration of a commit.
func (g *gate) commitLatency() estimate {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.latency
}

// lookup returns the result of an invocation that has run before.
func (g *gate) lookup(inv *invocation) (r result, found bool, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if inv.Store != "" {
		return result{resultReply}, g.consumed.has(inv.Message), nil
	}
	return g.meta.lookup(inv)
}

// needsWrite reports whether a run must be written, rather than only checked for staleness. A run
// without any effect needs no receipt, unless that must exclude an attempt in doubt.
func (r *run) needsWrite(inv *invocation) bool {
	return r.changed || len(r.messages) > 0 || inv.Doubt && inv.Client != 0 || inv.Store != "" && !r.result.failed()
}

// hold adds a run to the next group, with the state after it. It reports false if the run rests
// on a commit that has failed.
func (g *gate) hold(reply heldReply, r *run, inv *invocation, state []byte, write bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.broken {
		return false
	}
	n := &g.next
	if r.changed || write && !n.write {
		n.state = append(n.state[:0], state...)
	}
	if n.write = n.write || write; r.changed {
		g.meta.alarm, n.rearm = r.alarm, n.rearm || r.rearm
	}
	for _, m := range r.messages {
		n.send, n.bytes = append(n.send, m), n.bytes+len(m.Body)
	}
	switch {
	case !write:
	case inv.Store != "":
		n.consume = append(n.consume, inv.Message)
		g.consumed.add(inv.Message, g.active.host.maxQueue)
	case inv.Client != 0:
		g.meta.record(inv, r.result, time.Now())
	}
	n.replies = append(n.replies, reply)
	if g.held++; !g.running {
		g.running = true
		go g.flush()
	}
	return true
}

// flush commits groups until none is left.
func (g *gate) flush() {
	a := g.active
	var open group
	for g.take(&open) {
		began := time.Now()
		err := g.commit(a.host.life, &open)
		took := time.Since(began)
		a.meterCommit(took)
		g.mu.Lock()
		g.latency.add(took)
		g.held -= len(open.replies)
		var behind group
		if err != nil {
			behind, g.next, g.held = g.next, group{}, 0
			g.consumed.remove(open.consume)
			g.consumed.remove(behind.consume)
		}
		g.mu.Unlock()
		for _, r := range open.replies {
			if err != nil {
				r.from.ReplyError(err)
			} else if reply, err := a.release(r); err == nil {
				r.from.Reply(reply)
			} else if err != genserver.Later {
				r.from.ReplyError(err)
			}
		}
		for _, r := range behind.replies { // never sent to the store
			r.from.ReplyError(ErrConflict)
		}
	}
}

// take replaces open with the next group, or ends flush if that is empty.
func (g *gate) take(open *group) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	defer g.progress.Broadcast()
	if len(g.next.replies) == 0 {
		g.next, g.running = group{}, false
		return false
	}
	clear(open.replies)
	*open, g.next = g.next, group{replies: open.replies[:0], state: open.state[:0]}
	g.seal(open)
	return true
}

// write commits a state at once, on behalf of ctx. No commit may be open.
func (g *gate) write(ctx context.Context, state []byte, alarm int64) error {
	g.mu.Lock()
	g.meta.alarm = alarm
	open := group{write: true, state: state}
	g.seal(&open)
	g.mu.Unlock()
	return g.commit(ctx, &open)
}

// seal encodes the meta that belongs to the state of a group. g.mu must be held.
func (g *gate) seal(open *group) {
	if open.alarm = g.meta.alarm; open.write {
		g.meta.trim(time.Now())
		open.meta, open.err = g.meta.appendTo(nil)
	}
}

// commit writes a group, or checks that the state that it observed is still the stored one.
func (g *gate) commit(ctx context.Context, open *group) (err error) {
	h, key := g.active.host, g.active.record.key
	setAlarm := open.rearm || open.alarm != g.alarm
	switch {
	case open.err != nil:
		err = fmt.Errorf("%w: invalid metadata: %v", ErrBadState, open.err)
	case !open.write:
		var r Record
		if r, err = h.read(ctx, key); err == nil && r.Version != g.version {
			err = ErrConflict
		}
	default:
		var version uint64
		version, err = h.write(ctx, Commit{
			Key: key, Old: g.version, State: open.state, Meta: open.meta,
			SetAlarm: setAlarm, Alarm: timeOfAlarm(open.alarm), Send: open.send, Consume: open.consume,
		})
		if err == nil {
			g.version, g.alarm = version, open.alarm
			g.active.schedule(open.alarm, open.rearm)
			h.courier.sendStored(open.send)
		}
	}
	if err == ErrConflict {
		h.count(&h.stats.Conflicts)
	}
	if err != nil {
		g.mu.Lock()
		g.broken = true
		g.mu.Unlock()
		g.active.watchers.wake()
	}
	return err
}

// consumedTTL is how long an entity recognizes the copy of a message. Copies wait in the queues of
// several hosts for as long as the entity has a backlog.
const consumedTTL = 15 * time.Minute

// A recentSet remembers a string for at least consumedTTL, unless many more follow it. It keeps
// hashes. A collision delays a message until the set has forgotten the other.
type recentSet struct {
	young, old map[uint64]bool
	since      time.Time // when young was created
}

func (s *recentSet) has(id string) bool {
	hash := xxh3.HashString(id)
	return s.young[hash] || s.old[hash]
}

func (s *recentSet) add(id string, limit int) {
	if s.young == nil || len(s.young) >= limit || time.Since(s.since) >= consumedTTL {
		s.young, s.old, s.since = make(map[uint64]bool), s.young, time.Now()
	}
	s.young[xxh3.HashString(id)] = true
}

func (s *recentSet) remove(ids []string) {
	for _, id := range ids {
		delete(s.young, xxh3.HashString(id))
		delete(s.old, xxh3.HashString(id))
	}
}
