package genserver

// This file tells whether the handler that was given a context is still running. A goroutine may keep the context of
// a cast or of a timer's message for much longer, and neither a restart nor a stop waits for such a goroutine.

import "cmp"

// isRunning is like blocks, but does not count the context of a cast whose handler has returned. It may lock r.ep.
func (r *request) isRunning() bool {
	switch {
	case r.kind == ofRoot:
		return r.ep.isRootRunning(r)
	case r.kind == ofCall || r.ofInit:
		return r.blocks()
	}
	return (r.marks.Load()|r.root.marks.Load())&markHandled == 0
}

// isRootRunning is isRunning for the root context of an incarnation.
func (ep *endpoint) isRootRunning(r *request) bool {
	ep.mu.Lock()
	defer ep.mu.Unlock()
	if ep.current != nil && ep.current.root == r {
		return ep.handlesWithRootLocked()
	}
	return ep.last != nil && ep.last.root == r && ep.last.abortedWithRoot
}

// handlesWithRootLocked reports whether the running handler has the root context. The casts without a request of
// their own share that, so that they allocate nothing.
func (ep *endpoint) handlesWithRootLocked() bool {
	for it, running := range ep.box.unfinished {
		hasErrand := it.kind == toTick && !ep.isKeyed() // see newTickRequest
		return running && it.req == nil && !hasErrand
	}
	return false
}

// attributeToOnStop makes a call with the origin o count as that of an OnStop function, if the calling goroutine runs
// one. o.up must not be nil.
//
// A restart waits for the OnStop functions, so their calls can be part of a deadlock with it. Such a function gets no
// context, and may use one that the program has kept from a cast's handler. That context names a handler that has ended.
// So that the deadlock is found, o.up is replaced by the request that stands for the OnStop function.
func (o *origin) attributeToOnStop() {
	kept := o.up
	if kept.kind == ofCall || kept.ofInit || kept.Err() == nil { // those functions run after the context has ended
		return
	}
	if owner := kept.ep.owner.Load(); owner != nil {
		o.up = cmp.Or(owner.v.tree.runningCleanup(), kept)
	}
}
