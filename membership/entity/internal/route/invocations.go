package route

import (
	"sync"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// invocations holds zeroed requests for attempts, which would otherwise allocate one each.
//
// An entity on the same node receives the pointer itself, and copies the invocation before it runs
// anything; see actor.Activation.Invoke. So a reply proves that the entity no longer reads it. An error
// does not: after a timeout or a kill, the entity may be about to. Only a successful attempt
// therefore returns its invocation.
var invocations = sync.Pool{New: func() any { return new(protocol.Invocation) }}

// newRequest returns a copy of inv for one attempt.
func newRequest(inv *protocol.Invocation) *protocol.Invocation {
	request := invocations.Get().(*protocol.Invocation)
	*request = *inv
	return request
}

// recycle allows the reuse of a request from [newRequest] that has had a reply.
func recycle(request *protocol.Invocation) {
	*request = protocol.Invocation{}
	invocations.Put(request)
}
