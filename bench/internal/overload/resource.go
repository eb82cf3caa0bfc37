package overload

import (
	"context"
	"time"
)

// A resource is the bottleneck of a worker: slots that are granted in order, and held for a fixed time.
// It is safe for concurrent use.
type resource struct {
	cost          time.Duration
	interruptible bool

	// slots holds, for each free slot, the time by which its last sleep was too long. The next one is
	// that much shorter, so that the capacity does not depend on the precision of the timers.
	slots chan time.Duration
}

func newResource(s stage) *resource {
	r := &resource{cost: s.Cost, interruptible: s.Kind == asyncWorker, slots: make(chan time.Duration, max(s.Slots, 1))}
	for range cap(r.slots) {
		r.slots <- 0
	}
	return r
}

// use waits for a slot, and holds it for the cost of a request plus stall.
func (r *resource) use(ctx context.Context, stall time.Duration) error {
	var late time.Duration
	select {
	case late = <-r.slots:
	case <-ctx.Done():
		return ctx.Err()
	}

	var interrupted <-chan struct{}
	if r.interruptible {
		interrupted = ctx.Done()
	}
	due := time.Now().Add(r.cost + stall - late)
	select {
	case <-time.After(time.Until(due)):
		// A longer delay is a stall of the machine, which a real resource would not make up for either.
		const lateMax = 10 * ms
		r.slots <- min(time.Since(due), lateMax)
		return nil
	case <-interrupted:
		r.slots <- 0
		return ctx.Err()
	}
}
