package replay

import (
	"context"

	"github.com/clusterluck/clusterluck/hashring"
)

// A flight routes requests with bounded loads. Each request ends when as many later ones have
// started as the flight has places.
type flight struct {
	bounded *hashring.Bounded
	leases  []hashring.Lease // a ring buffer of the requests in flight
	next    int              // the place of the oldest
}

// send routes n consecutive requests for key, and reports each node's share of them to got, in
// any number of calls. It returns early if ctx ends.
//
// The loads are determined by the leases. Once a whole lap of requests has gone to the nodes whose
// leases it replaced, every further lap does so too, so those are counted without being routed.
func (f *flight) send(ctx context.Context, key string, n int, got func(node string, n int)) {
	size, unchanged := len(f.leases), 0
	for ; n > 0; n-- {
		if unchanged == size && n > size {
			laps := (n - 1) / size
			for _, lease := range f.leases {
				got(lease.Node, laps)
			}
			n -= laps * size
		}
		if n&0xfff == 0 && ctx.Err() != nil {
			return
		}

		place := &f.leases[f.next]
		replaced := place.Node
		place.Release() // the zero lease does nothing
		*place, _ = f.bounded.Acquire(key)
		got(place.Node, 1)

		f.next = (f.next + 1) % size
		if unchanged++; place.Node != replaced {
			unchanged = 0
		}
	}
}
