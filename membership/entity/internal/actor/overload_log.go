package actor

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// calmAfter is the time without a refusal that ends an overload. A slight one refuses calls only now and then.
const calmAfter = time.Minute

// An overloadLog logs when the entities of a pool begin and cease to shed calls. It is safe for concurrent use.
type overloadLog struct {
	refused atomic.Uint64 // in the current overload; 0 if there is none

	mu     sync.Mutex
	timer  *time.Timer // of the latest watch; may be nil
	closed bool
}

func (o *overloadLog) noteRefusal(log *slog.Logger) {
	if o.refused.Add(1) > 1 {
		return
	}
	log.Warn("an entity is overloaded, and refuses calls that it cannot answer in time; clusterluck entity top names it")
	o.watch(log, 1)
}

// watch ends the overload after calmAfter, unless the number of refusals has changed from seen.
func (o *overloadLog) watch(log *slog.Logger, seen uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed {
		return
	}

	o.timer = time.AfterFunc(calmAfter, func() {
		if o.refused.CompareAndSwap(seen, 0) {
			log.Info("the entities are no longer overloaded", "refused", seen)
			return
		}
		o.watch(log, o.refused.Load())
	})
}

// close ends the watch, so that a host which has closed logs nothing more.
func (o *overloadLog) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed = true
	if o.timer != nil {
		o.timer.Stop()
	}
}
