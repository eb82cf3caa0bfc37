package genserver

// This file and the other children_*.go files run one server for each key.
//
//	children.go        the set of a parent's children, and its stop
//	children_route.go  how a request moves from the parent's mailbox to a child's
//	children_life.go   the life of one child: its start, its restarts and its end
//
// The lock of the parent's endpoint guards the set. It precedes the locks of the children's endpoints.

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/wire"
)

const (
	defaultMaxChildren = 100_000
	defaultMaxOnStop   = 1_000
)

// childPrefix begins the name of every child. The parent's name, a slash and the escaped key follow it.
const childPrefix = "$/"

// Children is the set of servers that one parent runs, one for each key. It is the counterpart of a dynamic
// supervisor in OTP. Create it with [NewChildren]. Its methods are safe for concurrent use.
//
// Callers address the parent, and [Children.Route] passes each request to the child of its key. These rules apply:
//
//   - A request starts its key's child if necessary. It waits in the child's mailbox while the child starts,
//     restarts or is replaced. Requests from one goroutine to one key keep their order.
//   - A key has one child at a time on a node. The next child starts once the [Server.OnStop] functions of the
//     previous one have returned, or have run for 5 seconds.
//   - A stopping child waits for its deferred replies, including those of [Async] functions. If the key's next child is
//     waiting, they get four fifths of the kernel's call timeout, which is 4 seconds by default. The calls that are
//     still open then fail with [transport.ErrStopped], so that a long poll does not block its key. The next child
//     waits up to 5 more seconds for their Async functions to return.
//   - A crash fails the calls that the child has begun to handle. The child restarts if more requests are
//     queued. A failed init fails the queued requests, and the next request tries again. No other key is affected.
//   - A child's mailbox treats the policy [Block] as [Reject], so that a full child does not delay other keys.
//     The sender of a call receives [transport.ErrOverload]. A dropped cast is counted, and is logged or
//     reported to the sender's node.
//   - When the parent stops or crashes, it stops all children concurrently, as [Server.Stop] does. The parent's
//     own OnStop functions run afterward. If the parent is killed, or the deadline of its stop passes, it kills
//     the remaining children and logs their number.
//
// The parent's [Stats] include its children, and the parent's name is their [Label].
//
// Children move no state between nodes. Use them for state that can be reloaded, merged or flushed, and use
// package entity for state that needs a single owner.
type Children struct {
	parent *Server
	idle   time.Duration
	init   func(ctx context.Context, s *Server, key string) error

	running sync.WaitGroup // counts the children until their OnStop functions have returned
	killed  atomic.Bool

	// Guarded by the lock of the parent's endpoint.
	byKey       map[string]*keyedChild // the latest child of each key
	unfinished  int                    // the count of running
	maxChildren int
	cleanups    chan struct{} // has an element for each child whose OnStop functions are using their time
	excusedTo   time.Time     // see excuseWait
}

// A family is what a parent's endpoint knows about the children of all its incarnations. The endpoint's lock guards it.
type family struct {
	members     map[*keyedChild]struct{} // the children whose endpoints have not ended
	ended       Stats                    // the total of the other children
	forwarded   map[callID]forwarding    // the open calls that have moved to a child
	forwardings uint64                   // the number of calls that have ever moved
}

// NewChildren makes s the parent of a server for each key. Call it once, from the init function of s, and then
// call [Children.Route] for each method that the children handle:
//
//	boards := genserver.NewChildren(s, time.Minute, initBoard)
//	boards.Route(Add, func(r AddRequest) string { return r.Board })
//
// The function init starts a child, as for [Start]. A child has a generated name, so it registers its handlers with
// [Method.On]:
//
//	Add.On(s.Name()).Handle(s, add)
//
// If init runs for a minute, its context is canceled, and the start fails once it has returned.
//
// A child is stopped when it has had no request for the time idle, and has finished its requests. The messages of its
// timers do not count as requests, and neither do the requests that their [Async] functions send to the child.
// However, a timer's message counts at the moment when it fails, so a child stays while its flushes fail at intervals
// shorter than idle. A timer's function that is still running does not count, because it may be a subscription. The stop
// may cancel that function, so keep a batch in the child until its flush has succeeded, and save it in
// [Server.OnStop]. If idle is 0, a child runs until it is stopped.
//
// Under a supervisor, the default of the parent's Child.Shutdown is 15 seconds. That limit excludes the time for
// which children wait for their turn under [Children.SetMaxOnStop].
//
// If an argument is invalid, or s already has children, the start of s fails with [transport.ErrConfig].
func NewChildren(s *Server, idle time.Duration, init func(ctx context.Context, s *Server, key string) error) *Children {
	cs := &Children{
		parent:      s,
		idle:        idle,
		init:        init,
		byKey:       make(map[string]*keyedChild),
		maxChildren: defaultMaxChildren,
		cleanups:    make(chan struct{}, defaultMaxOnStop),
	}
	if err := cs.attach(); err != nil {
		s.misconfigured(fmt.Errorf("%w: NewChildren: %w", transport.ErrConfig, err))
		return cs
	}

	// A child may wait for an Async function, and then run its OnStop functions.
	s.grace.Store(int64(2 * shutdownTime))
	s.hasOnStop.Store(true)
	context.AfterFunc(s.life, cs.kill) // a supervisor ends that context when the parent's time is up
	return cs
}

// attach validates cs, and makes it the children of its parent.
func (cs *Children) attach() error {
	s, ep := cs.parent, cs.parent.ep
	s.mu.Lock()
	begun := s.begun
	s.mu.Unlock()

	switch {
	case cs.idle < 0:
		return fmt.Errorf("idle is %v, want a positive duration or 0 (no limit)", cs.idle)
	case cs.init == nil:
		return errors.New("init is nil")
	case begun:
		return fmt.Errorf("the init function of server %q has already returned", ep.name)
	case !s.children.CompareAndSwap(nil, cs):
		return fmt.Errorf("server %q already has children", ep.name)
	}

	// The family belongs to the endpoint, so that the children's statistics outlast a restart of the parent.
	ep.mu.Lock()
	defer ep.mu.Unlock()
	if ep.family == nil {
		ep.family = &family{members: make(map[*keyedChild]struct{}), forwarded: make(map[callID]forwarding)}
	}

	// Senders find the children through the endpoint. An init function goes on running after its start was aborted, and
	// must not replace the children of a later incarnation.
	if ep.current == s {
		ep.children.Store(cs)
	}
	return nil
}

// SetMaxChildren limits the number of keys that have a child. At the limit, a request for another key fails with
// [transport.ErrOverload]. If n is 0 or less, the default of 100,000 applies.
func (cs *Children) SetMaxChildren(n int) {
	cs.parent.ep.mu.Lock()
	defer cs.parent.ep.mu.Unlock()
	cs.maxChildren = cmp.Or(max(n, 0), defaultMaxChildren)
}

// SetMaxOnStop limits the number of children that run their [Server.OnStop] functions at once, so that a stop
// does not overwhelm a database. The other children wait for their turn. A child counts until its functions have
// returned, or have run for 5 seconds. If n is 0 or less, the default of 1,000 applies. Call SetMaxOnStop from the
// init function of the parent.
func (cs *Children) SetMaxOnStop(n int) {
	cs.parent.ep.mu.Lock()
	defer cs.parent.ep.mu.Unlock()
	cs.cleanups = make(chan struct{}, cmp.Or(max(n, 0), defaultMaxOnStop))
}

// Keys returns the keys that have a child, in no particular order. It includes the children that are starting or stopping.
func (cs *Children) Keys() []string {
	cs.parent.ep.mu.Lock()
	defer cs.parent.ep.mu.Unlock()
	return slices.Collect(maps.Keys(cs.byKey))
}

// Stop begins to stop the child of key, as [Server.Stop] does, and returns without waiting. The child handles the
// requests that it has received, and then runs its OnStop functions. A later request starts a new child. Stop
// does nothing if the key has no child.
func (cs *Children) Stop(key string) {
	cs.parent.ep.mu.Lock()
	c := cs.byKey[key]
	cs.parent.ep.mu.Unlock()
	if c != nil {
		c.drain()
	}
}

// lockChildLocked returns the child that accepts the requests of key, and locks its endpoint. It adds a child if the key
// has none, or if its child is stopping.
func (cs *Children) lockChildLocked(key string) (*keyedChild, error) {
	previous := cs.byKey[key]
	if previous != nil {
		previous.ep.mu.Lock()
		if !previous.ep.draining {
			return previous, nil
		}
		previous.ep.mu.Unlock()
	} else if len(cs.byKey) >= cs.maxChildren {
		return nil, fmt.Errorf("the number of children has reached the limit of %d%.0w", cs.maxChildren, transport.ErrOverload)
	}

	c := newKeyedChild(cs, key)
	cs.byKey[key] = c
	cs.parent.ep.family.members[c] = struct{}{}
	cs.addRunningLocked()

	c.ep.mu.Lock()
	go c.begin(previous)
	return c, nil
}

// addRunningLocked records work that the parent's stop must wait for, until doneRunning is called.
func (cs *Children) addRunningLocked() {
	cs.unfinished++
	cs.running.Add(1)
}

func (cs *Children) doneRunning() {
	cs.parent.ep.mu.Lock()
	cs.unfinished--
	cs.parent.ep.mu.Unlock()
	cs.running.Done()
}

// remove forgets a child that will handle no more messages, and keeps its counters.
func (cs *Children) remove(c *keyedChild) {
	final := c.ep.count()
	final.Waiting, final.Bytes, final.Apart, final.Async, final.Children = 0, 0, 0, 0, 0

	ep := cs.parent.ep
	ep.mu.Lock()
	defer ep.mu.Unlock()
	ep.family.ended.add(final)
	delete(ep.family.members, c)
	if cs.byKey[c.key] == c {
		delete(cs.byKey, c.key)
	}
}

// all returns the children that have not ended, including those that a later child of their key waits for.
func (cs *Children) all() []*keyedChild {
	ep := cs.parent.ep
	ep.mu.Lock()
	defer ep.mu.Unlock()
	members := slices.Collect(maps.Keys(ep.family.members))
	return slices.DeleteFunc(members, func(c *keyedChild) bool { return c.set != cs })
}

// unregisteredChildren returns the endpoints of the server's children that do not hold their names. It returns none for
// a server that is not a parent.
func (ep *endpoint) unregisteredChildren() (found []*endpoint) {
	cs := ep.children.Load()
	if cs == nil {
		return nil
	}
	for _, c := range cs.all() {
		if local(ep.k, c.ep.name) != c.ep {
			found = append(found, c.ep)
		}
	}
	return found
}

// stopAll stops all children, and waits for them. It runs before the OnStop functions of the parent, which may close
// what the children write to.
func (cs *Children) stopAll(error) {
	cs.parent.ep.mu.Lock()
	cs.excusedTo = time.Now()
	cs.parent.ep.mu.Unlock()

	for _, c := range cs.all() {
		c.drain()
	}
	cs.running.Wait()
}

// kill kills all children, and logs those that have not finished. Their OnStop functions still run, but the program
// may exit before them. cs may be nil.
func (cs *Children) kill() {
	if cs == nil || cs.killed.Swap(true) {
		return
	}

	ep := cs.parent.ep
	ep.mu.Lock()
	unfinished := cs.unfinished
	ep.mu.Unlock()
	ep.logUnfinished("children had not finished their OnStop functions when their parent was killed", unfinished)

	for _, c := range cs.all() {
		c.kill()
	}
}

// beginCleanup waits until a child may run its OnStop functions. The caller must call end.
func (cs *Children) beginCleanup() (end func()) {
	cs.parent.ep.mu.Lock()
	cleanups := cs.cleanups
	cs.parent.ep.mu.Unlock()

	select {
	case cleanups <- struct{}{}:
	default:
		cleanups <- struct{}{}
		cs.excuseWait()
	}
	return func() { <-cleanups }
}

// excuseWait records that a child has waited for its turn until now. A supervisor that is stopping the parent would
// otherwise kill it before the last children have had their time.
func (cs *Children) excuseWait() {
	ep := cs.parent.ep
	ep.mu.Lock()
	defer ep.mu.Unlock()
	if cs.excusedTo.IsZero() { // the parent is not stopping
		return
	}
	now := time.Now()
	cs.parent.excuse(now.Sub(cs.excusedTo))
	cs.excusedTo = now
}

// childName returns the name of a key's server. Any string is a valid key, so the name has a hash of a key that does not fit.
func childName(parent, key string) string {
	prefix := childPrefix + parent + "/"
	if name := prefix + url.QueryEscape(key); len(name) <= wire.NameMax {
		return name
	}
	sum := sha256.Sum256([]byte(key))
	return fmt.Sprintf("%s#%x", prefix, sum[:16])
}
