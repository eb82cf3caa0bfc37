package genserver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// RefErrors is the error returned by [Abcast]. It lists the servers that the message
// could not be sent to.
type RefErrors []RefError

// A RefError records the failure to send to one server.
type RefError struct {
	// Ref identifies the server.
	Ref string

	// Err is the cause of the failure.
	Err error
}

// Error lists each server's reference with the cause of its failure.
func (e RefErrors) Error() string {
	var b strings.Builder
	for i, r := range e {
		if i > 0 {
			b.WriteString("; ")
		}
		fmt.Fprintf(&b, "%q: %v", r.Ref, r.Err)
	}
	return fmt.Sprintf("genserver: cast failed for %d of the servers: %s", len(e), b.String())
}

// Unwrap returns the cause of each failure.
func (e RefErrors) Unwrap() []error {
	errs := make([]error, len(e))
	for i, r := range e {
		errs[i] = r.Err
	}
	return errs
}

// Abcast casts the same message to several servers. Casts to servers on the same remote
// node share a frame when they fit, unless k has an outgoing interceptor, which may give
// each its own trace. A non-nil error is a [RefErrors] that lists the failures.
//
// A failure for one server does not prevent sending to the others. Nor does backpressure: after a
// millisecond, the remaining casts are sent concurrently. The servers of one remote node still
// share the window of its connection. Abcast returns when every cast has been accepted or has failed.
func Abcast(ctx context.Context, k Kernel, refs []string, event string, req any) error {
	var f fanout
	var nodes []string // in order of first appearance
	byNode := make(map[string][]string)
	intercepted := interceptsOutgoing(k)

	// Plan the sends. A local server gets a send of its own, and the remote ones are grouped by node.
	for i, ref := range refs {
		ep, name, node, err := find(k, ref) // ep is nil unless the server is on this node
		if err == nil && ep == nil {
			err = checkText(name) // an invalid name must not fail the frame that it would share
		}
		thisRef := refs[i : i+1]
		switch {
		case intercepted:
			// Interceptors must see each cast separately. Unwrap removes the RequestError, which would repeat ref.
			f.addRef(thisRef, func() error { return errors.Unwrap(Cast(ctx, k, ref, event, req)) })
		case err != nil:
			f.addRef(thisRef, func() error { return err })
		case ep != nil:
			f.addRef(thisRef, func() error { return ep.cast(ctx, event, req, laneNormal) })
		default:
			if byNode[node] == nil {
				nodes = append(nodes, node)
			}
			byNode[node] = append(byNode[node], name)
		}
	}
	if len(nodes) == 0 {
		return f.run()
	}
	return f.runWithRemote(ctx, k, nodes, byNode, Message{Event: event, Value: req})
}

// A fanout holds the sends of one [Abcast]. The caller's goroutine makes them in order, because a
// goroutine costs more than a send that does not block.
type fanout struct {
	parts []fanoutPart
	taken atomic.Int64 // parts that a goroutine has claimed
}

// A fanoutPart is a send that succeeds or fails as a whole.
type fanoutPart struct {
	names []string // of servers on node, or complete references if node is empty
	node  string
	send  func() error

	err      error
	panicked any
}

// fanoutAfter is the time after which each remaining part gets a goroutine.
const fanoutAfter = time.Millisecond

func (f *fanout) add(names []string, node string, send func() error) {
	f.parts = append(f.parts, fanoutPart{names: names, node: node, send: send})
}

// addRef adds the send to one server. ref has the server's complete reference as its only element.
func (f *fanout) addRef(ref []string, send func() error) { f.add(ref, "", send) }

// addFrames adds the casts to the servers of a remote node, in as few frames as possible.
func (f *fanout) addFrames(ctx context.Context, k Kernel, node string, names []string, out transport.Message) {
	perFrame := wire.DstsMax
	if len(out.Body) > wire.BodyMax {
		perFrame = 1
	}
	for part := range slices.Chunk(names, perFrame) {
		f.add(part, node, func() error { return k.CastMulti(ctx, node, part, out) })
	}
}

// runWithRemote is like run, but first adds the casts of m to the remote servers, whose names byNode lists for each of
// nodes.
func (f *fanout) runWithRemote(ctx context.Context, k Kernel, nodes []string, byNode map[string][]string, m Message) error {
	// Encode the request once for all remote nodes. The body is valid only inside the function, so all sends run there.
	var failures error
	encodeErr := withBody(ctx, k, m, func(out transport.Message) error {
		for _, node := range nodes {
			f.addFrames(ctx, k, node, byNode[node], out)
		}
		failures = f.run()
		return nil
	})
	if encodeErr == nil {
		return failures
	}

	// The request cannot be encoded, but local servers may still accept it.
	for _, node := range nodes {
		f.add(byNode[node], node, func() error { return encodeErr })
	}
	return f.run()
}

// run sends all parts, and returns their failures as [RefErrors], or nil.
func (f *fanout) run() error {
	f.sendAll()

	var failed RefErrors
	for _, p := range f.parts {
		if p.panicked != nil {
			panic(p.panicked) // of an interceptor or a marshaler, which the caller may recover from
		}
		if p.err == nil {
			continue
		}
		for _, ref := range p.names {
			if p.node != "" {
				ref += "@" + p.node
			}
			failed = append(failed, RefError{ref, p.err})
		}
	}
	if failed == nil {
		return nil
	}
	return failed
}

// sendAll sends all parts. No send outlasts it, even after a panic.
func (f *fanout) sendAll() {
	// A lone part can delay no other, and the timer costs as much as a small cast.
	if len(f.parts) == 1 {
		f.parts[0].err = f.parts[0].send()
		return
	}

	helped := make(chan struct{})
	timer := time.AfterFunc(fanoutAfter, func() {
		defer close(helped)
		f.sendConcurrently()
	})
	defer func() {
		if !timer.Stop() {
			<-helped
		}
	}()

	for p := f.next(); p != nil; p = f.next() {
		p.err = p.send()
	}
}

// sendConcurrently sends each unclaimed part in its own goroutine, and waits for them.
func (f *fanout) sendConcurrently() {
	var senders sync.WaitGroup
	for p := f.next(); p != nil; p = f.next() {
		senders.Go(func() {
			defer func() { p.panicked = recover() }()
			p.err = p.send()
		})
	}
	senders.Wait()
}

// next claims a part, or returns nil if none is left.
func (f *fanout) next() *fanoutPart {
	i := f.taken.Add(1) - 1
	if i >= int64(len(f.parts)) {
		return nil
	}
	return &f.parts[i]
}
