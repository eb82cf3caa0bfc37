package genserver

// This file keeps the messages of a supervisor's children while the supervisor itself is restarted. It
// halts its children, and leaves their endpoints on its own. The next incarnation adopts them by name.
//
// A supervisor's gap is the time between two of its incarnations.

import (
	"slices"
	"time"
)

// An orphan is the endpoint of a child whose supervisor has ended. It stays one until its owner changes.
type orphan struct {
	ep    *endpoint
	owner *child
}

// orphans is an immutable set of them. Its methods accept nil.
type orphans struct{ all []orphan }

// list returns the endpoints that have not been adopted.
func (o *orphans) list() (endpoints []*endpoint) {
	if o == nil {
		return nil
	}
	for _, orphan := range o.all {
		if orphan.ep.owner.Load() == orphan.owner {
			endpoints = append(endpoints, orphan.ep)
		}
	}
	return endpoints
}

// end ends the endpoints that have not been adopted, which logs their lost messages. failed reports whether
// that is against the program's will.
func (o *orphans) end(failed bool) {
	for _, ep := range o.list() {
		if failed {
			ep.abandoned.Store(true)
		}
		ep.endIfDown()
	}
}

// takeOrphans removes and returns the orphans of ep.
func (ep *endpoint) takeOrphans() *orphans {
	ep.mu.Lock()
	defer ep.mu.Unlock()
	orphans := ep.orphans
	ep.orphans = nil
	return orphans
}

// expectsSuccessor reports whether the supervisor will be restarted if it ends now. If not, its children
// should handle their messages while they can.
func (v *supervisor) expectsSuccessor() bool {
	owner := v.s.ep.owner.Load()
	return owner != nil && !v.s.ep.isStopping() && owner.expectsRestart()
}

// expectsRestart reports whether the child will be restarted if it ends now, by its supervisor or with it.
func (c *child) expectsRestart() bool {
	v := c.v
	v.mu.Lock()
	defer v.mu.Unlock()

	inRestart := c.phase == doomed || c.phase == halting || c.siblingFailed
	failsSupervisor := !c.begun && !v.repeatsFirstStarts()
	switch {
	case v.keepsMessages:
		return true
	case v.stage == stopping:
		return false
	case v.failure != nil, failsSupervisor:
		return v.expectsSuccessor()
	case c.Restart == Temporary && c.begun:
		return false
	case inRestart:
		return true
	case v.stage == finishing:
		return false
	}
	return v.mayRestartLocked(time.Now()) || v.expectsSuccessor()
}

// haltChildren ends the children's incarnations in reverse order, and makes orphans of their endpoints.
func (v *supervisor) haltChildren() {
	halted := new(orphans)
	for _, c := range slices.Backward(v.children) {
		if c.ep != nil {
			c.haltIncarnation(c.ep)
			halted.all = append(halted.all, orphan{ep: c.ep, owner: c})
		}
	}
	v.s.ep.leaveOrphans(halted)
}

// leaveOrphans stores orphans on their supervisor's endpoint ep, where its next incarnation finds them. If nobody will
// adopt them, it ends them instead, which logs their lost messages.
func (ep *endpoint) leaveOrphans(o *orphans) {
	ep.mu.Lock()
	hasEnded, reason := ep.over, ep.reason
	successorRuns := ep.gap == nil // as after this incarnation has exceeded its shutdown limit
	if hasEnded || successorRuns {
		ep.mu.Unlock()
		failed := hasEnded && ep.hasFailed(reason)
		o.end(failed)
		return
	}

	// Keep the orphans of an earlier incarnation, if this one has ended before it had adopted them.
	for _, earlier := range ep.orphans.list() {
		o.all = append(o.all, orphan{ep: earlier, owner: earlier.owner.Load()})
	}
	ep.orphans = o
	ep.mu.Unlock()
}

// adopt returns the orphan that has the child's name, or nil if its tree has none. The child may have had
// another supervisor before.
func (c *child) adopt() *endpoint {
	ep := local(c.v.s.ep.k, c.Name)
	if ep == nil {
		return nil
	}
	former := ep.owner.Load()
	if former == nil || former.v.tree != c.v.tree || !former.v.isKeeping() {
		return nil
	}

	ep.mu.Lock()
	defer ep.mu.Unlock()
	if ep.current != nil || !ep.owner.CompareAndSwap(former, c) {
		return nil
	}
	return ep
}

// isKeeping reports whether the supervisor's children wait for its next incarnation.
func (v *supervisor) isKeeping() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.keepsMessages
}
