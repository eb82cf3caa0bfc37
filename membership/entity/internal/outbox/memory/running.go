package memory

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A delivery that is in flight may be running, or waiting in a mailbox. Only its receiver can tell.

const (
	// notableFlight is the time in the outbox after which a delivery is worth asking about.
	notableFlight = time.Second

	// runningTimeout limits the wait for the receivers. Without a reply, a delivery counts as waiting.
	runningTimeout = 500 * time.Millisecond

	// maxRunningKeys keeps a request within the limit of a body.
	maxRunningKeys = 1024
)

// An inKind is a name that is unique only within its kind.
type inKind struct{ kind, name string }

// A runningSet holds the deliveries whose handlers run, by store.FailureKey.
type runningSet map[inKind]bool

// apply returns r with its present status. A blocked row keeps its own, because it may be running in vain.
func (s runningSet) apply(r store.Row) store.Row {
	if len(s) > 0 && r.Status != store.StatusBlocked && s[inKind{r.Kind, store.FailureKey(r.ID, r.Key, r.Method)}] {
		r.Status = store.StatusRunning
	}
	return r
}

// askRunning returns the deliveries whose handlers are running. It asks only about the keys that slowReceivers
// returns. A host that does not reply in time counts as running no handler.
func (x *Dispatcher) askRunning(ctx context.Context) runningSet {
	ctx, cancel := context.WithTimeout(ctx, runningTimeout)
	defer cancel()
	var (
		calls sync.WaitGroup
		mu    sync.Mutex
	)
	running := make(runningSet)
	ask := func(server inKind, keys [][]byte) {
		// Marking the request as intercepted hides it from the outgoing interceptors, which should see only the
		// delivery.
		m := genserver.Message{Ref: server.name, Event: protocol.RunningEvent, Value: keys, Intercepted: true}

		// The reply has the store.FailureKey of each running delivery.
		ids, _ := genserver.Do[[]string](ctx, x.router.Cluster().Kernel(), m)
		mu.Lock()
		defer mu.Unlock()
		for _, id := range ids {
			running[inKind{server.kind, id}] = true
		}
	}

	// Group the keys by their hosts, so that one request covers many keys. An inKind names two different things here:
	// entity.name is a key, and server.name is the genserver reference of the key's host.
	byServer := make(map[inKind][][]byte)
	for entity := range x.slowReceivers() {
		if host, ok := x.Routes.Router(entity.kind).Placement().HostOf(entity.name); ok {
			server := inKind{entity.kind, protocol.HostServer(entity.kind) + host.Suffix}
			byServer[server] = append(byServer[server], []byte(entity.name))
		}
	}
	for server, all := range byServer {
		for keys := range slices.Chunk(all, maxRunningKeys) {
			calls.Go(func() { ask(server, keys) })
		}
	}
	calls.Wait()
	return running
}

// slowReceivers returns the keys that have a delivery in flight, and one that is not new.
func (x *Dispatcher) slowReceivers() map[inKind]bool {
	slow, now := make(map[inKind]bool), time.Now()
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, d := range x.accepted {
		if d.Cancel == nil || now.Sub(d.Added) < notableFlight {
			continue
		}
		if r := d.Pool.receivers[d.Receiver()]; r != nil && r.inFlight > 0 {
			slow[inKind{d.Kind, d.Key}] = true
		}
	}
	return slow
}
