package health

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/membership/internal/random"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

const (
	// sampleSize limits the hosts that are asked at once, so that a host's cost does not grow with the
	// cluster.
	sampleSize = 4

	// markRetries is the number of times that a host which lacks a mark is asked again.
	markRetries = 3
)

// A witness exchanges evidence about the store with the other hosts of a kind. A host that does not
// reply, or whose release lacks the request, gives no evidence. It is safe for concurrent use.
type witness struct {
	router *route.Router
	store  StoreAccess
}

// handleProbe is the handler of protocol.ProbeEvent.
func (w *witness) handleProbe(ctx context.Context, from genserver.From, _ struct{}) (bool, error) {
	if from.Role() != transport.RoleNode {
		return false, transport.ErrDenied
	}
	return genserver.Async(ctx, from, func(ctx context.Context) (bool, error) {
		return store.ProbeWrite(ctx, w.store.Records) == nil, nil
	})
}

// handleMark is the handler of protocol.MarkEvent.
func (w *witness) handleMark(ctx context.Context, from genserver.From, mark string) (protocol.MarkReply, error) {
	switch {
	case from.Role() != transport.RoleNode:
		return protocol.MarkReply{}, transport.ErrDenied
	case len(mark) != store.MarkLen:
		return protocol.MarkReply{}, fmt.Errorf("%w: got a mark of %d bytes, want %d", transport.ErrBadRequest, len(mark), store.MarkLen)
	}
	return genserver.Async(ctx, from, func(ctx context.Context) (protocol.MarkReply, error) {
		found, err := store.HasMark(ctx, w.store.Identity, mark)
		if err != nil {
			return protocol.MarkReply{}, protocol.ErrStore
		}
		if !found {
			w.store.Client.Fence.Doubt() // both sides must learn of a split
		}
		return protocol.MarkReply{Missing: !found}, nil
	})
}

// findWriter returns an announced host that can write to the store now, or "". It tries preferred
// first, which may be empty.
func (w *witness) findWriter(ctx context.Context, preferred string) string {
	peers := w.sample(preferred)
	writes := func(ctx context.Context, id string) bool {
		ok, err := w.ask[bool](ctx, id, protocol.ProbeEvent, struct{}{})
		return err == nil && ok
	}
	if len(peers) > 0 && peers[0] == preferred {
		if w.findPeer(ctx, peers[:1], writes) != "" {
			return preferred
		}
		peers = peers[1:]
	}
	return w.findPeer(ctx, peers, writes)
}

// verify returns an error if a host of a sample uses a different store.
func (w *witness) verify(ctx context.Context) error {
	peers := w.sample("")
	if len(peers) == 0 {
		return nil
	}
	r, ok := w.beginRound(ctx)
	if !ok || !r.findForeignHost(ctx, peers) {
		return nil
	}
	return split{foreign: r.foreign}.cause()
}

// review finds out which hosts use another store, given the previous result. It normally asks a sample of
// the hosts to read a new mark. Once one of them is foreign, it asks all, to count the majority.
//
// Only a reply about the mark is evidence. A host that cannot be reached, or whose store fails, may be on
// either side, so it stays foreign if it was. If this host cannot write the mark, or newer marks have
// displaced it by the end, the round proves nothing, and review returns previous.
func (w *witness) review(ctx context.Context, previous split) split {
	peers := w.sample("")
	if previous.standing != united {
		peers = w.peers()
	}
	r := new(round)
	if len(peers) > 0 {
		var ok bool
		if r, ok = w.beginRound(ctx); !ok {
			return previous // reporting a failing store is the monitor's job
		}
		found := r.findForeignHost(ctx, peers)
		if !found && previous.standing == united {
			return previous
		}
		r.askAll(ctx, w.peers())
		if !w.keeps(ctx, r.mark) {
			return previous
		}
	}
	foreign, v := r.count(w.router.Placement(), previous.foreign)
	return split{standing: decide(previous.standing, v), foreign: foreign}
}

// keeps reports whether the store still holds a mark, which later marks may have displaced.
func (w *witness) keeps(ctx context.Context, mark string) bool {
	ctx, cancel := context.WithTimeout(ctx, w.probeTimeout())
	defer cancel()
	kept, _ := store.HasMark(ctx, w.store.Identity, mark)
	return kept
}

func (w *witness) probeTimeout() time.Duration { return store.ProbeTimeoutOf(w.store.Records) }

// peers returns the other announced hosts in store mode, except those that could never reply.
func (w *witness) peers() (ids []string) {
	p := w.router.Placement()
	for id, host := range p.Hosts {
		if !host.Local() && host.Instance.Stored() && !p.OutOfReach(id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// sample returns up to sampleSize peers at random. They begin with first, if that is a peer.
func (w *witness) sample(first string) []string {
	ids := w.peers()
	random.Shuffle(ids)
	if i := slices.Index(ids, first); i > 0 {
		ids[0], ids[i] = ids[i], ids[0]
	}
	return ids[:min(len(ids), sampleSize)]
}

// ask calls the host server on another node.
func (w *witness) ask[Rep any](ctx context.Context, id, event string, req any) (Rep, error) {
	return genserver.Call[Rep](ctx, w.router.Cluster().Kernel(), protocol.HostServer(w.router.Kind())+"@"+id, event, req)
}

// findPeer tests the peers concurrently for up to probeTimeout, and returns the first that
// passes, or "".
func (w *witness) findPeer(ctx context.Context, ids []string, test func(ctx context.Context, id string) bool) (found string) {
	ctx, cancel := context.WithTimeout(ctx, w.probeTimeout())
	defer cancel()
	var once sync.Once
	var all sync.WaitGroup
	for _, id := range ids {
		all.Go(func() {
			if test(ctx, id) {
				once.Do(func() { found = id })
				cancel()
			}
		})
	}
	all.Wait()
	return found
}
