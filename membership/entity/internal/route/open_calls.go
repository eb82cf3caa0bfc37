package route

import (
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/internal/random"
)

// openCalls numbers the calls of a router, and tracks those that are still making attempts. An
// entity keeps the receipts of those only.
type openCalls struct {
	mu          sync.Mutex
	client, seq uint64
	byKey       map[string][]uint64 // ascending
}

// attempt numbers the call of inv if this is its first attempt, and sets its low-water mark: the lowest
// number among this router's open calls to the key. The entity drops the receipts below it.
//
// Suppose that the reply to call 7 is lost, while call 8 to the same key succeeds. Call 9 then carries the
// mark 7, not 9, so the receipt is still there when call 7 is repeated.
func (o *openCalls) attempt(key string, inv *protocol.Invocation) {
	first := inv.Seq == 0
	if first {
		inv.Began = time.Now().UnixMicro()
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byKey == nil {
		o.client = random.Uint64() | 1 // 0 means no client
		o.byKey = make(map[string][]uint64)
	}
	if first {
		o.seq++
		inv.Client, inv.Seq = o.client, o.seq
		o.byKey[key] = append(o.byKey[key], o.seq)
	}
	inv.LowWater = o.byKey[key][0]
}

func (o *openCalls) close(key string, seq uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch open := o.byKey[key]; {
	case len(open) == 1:
		delete(o.byKey, key)
	case open[0] == seq: // the usual order
		o.byKey[key] = open[1:]
	default:
		i, _ := slices.BinarySearch(open, seq)
		o.byKey[key] = slices.Delete(open, i, i+1)
	}
}
