package genserver

import (
	"reflect"

	"github.com/clusterluck/clusterluck/transport"
)

// An intake amortizes the allocations for an endpoint's incoming messages. The endpoint's
// lock guards it.
type intake struct {
	requests allocator[request]
	inbounds allocator[inbound]
	bodies   allocator[payload]

	from   *source           // of the most recent remote message
	event  string            // of the most recent remote message
	events map[string]string // interned event names
}

// A source describes the connection on which a remote message arrived.
type source struct {
	node string
	role transport.Role
	link transport.LinkID

	buffer   *transport.Buffer // of one long message; may be nil
	unshared bool              // each message is in memory of its own
}

// An inbound holds all the state of a remote call in one allocation.
type inbound struct {
	request
	extras
	body payload
}

// An allocator allocates values in chunks, because an allocation per call would cost a tenth
// of a local call. A chunk has a quarter of the number of values allocated before it, so a
// server that is rarely called holds few unused ones. The zero value is ready for use.
type allocator[T any] struct {
	free      []T // the unused part of the current chunk
	allocated int // stops counting once chunks have reached chunkBytes
}

// chunkBytes limits the size of a chunk, which an idle server keeps. With the allocator's header, it
// is a size class of the runtime.
const chunkBytes = 2048 - 8

// next returns a zero value, and starts a new chunk if the current one is used up.
func (a *allocator[T]) next() *T {
	if len(a.free) == 0 {
		a.free = make([]T, max(a.allocated/4, 1))
		most := chunkBytes / int(reflect.TypeFor[T]().Size())
		a.allocated = min(a.allocated+len(a.free), 4*most)
	}
	t := &a.free[0]
	a.free = a.free[1:]
	return t
}

// sourceOf returns the source of d, which consecutive short messages share.
func (in *intake) sourceOf(d *transport.Delivery) *source {
	unshared := d.Buffer != nil
	if unshared && len(d.Body) >= shareMin {
		return &source{node: d.From, role: d.Role, link: d.Link, buffer: d.Buffer, unshared: true}
	}
	if in.from == nil || in.from.link != d.Link || in.from.node != d.From || in.from.unshared != unshared {
		in.from = &source{node: d.From, role: d.Role, link: d.Link, unshared: unshared}
	}
	return in.from
}

// internMax limits the number of interned event names.
const internMax = 256

// intern converts an event name to a string, and allocates only for a new name.
func (in *intake) intern(event []byte) string {
	if in.event == string(event) {
		return in.event
	}
	if s, ok := in.events[string(event)]; ok {
		in.event = s
		return s
	}
	s := string(event)
	if in.events == nil {
		in.events = make(map[string]string)
	}
	if len(in.events) < internMax {
		in.events[s] = s
	}
	return s
}
