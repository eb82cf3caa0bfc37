package commit

import (
	"container/list"
	"context"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/dedup"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

const (
	// maxDormantBytes limits the records that one host keeps of the dormant keys of one kind. A single
	// record may take 1/64 of it, so that a large state cannot displace many small ones.
	maxDormantBytes       = 8 << 20
	maxDormantRecordBytes = maxDormantBytes / 64

	// maxDormantAge is how long a record is used after its entity has stopped.
	maxDormantAge = 10 * time.Minute

	// dormantOverhead bounds the memory of a record's list element, map slot and fields.
	dormantOverhead = 256
)

// A dormantRecord is the stored record of a key at the time when its entity stopped. It is only a guess
// of the current one, because the host does not see the writes of others.
type dormantRecord struct {
	store.Record
	key     string
	stopped time.Time
	epoch   context.Context // once it is done, the key may have had another owner

	generation uint64 // of the host's fence, when the record was read
	doubts     uint64 // of the host, at that time

	consumed dedup.RecentSet // only for a finished job, which has no Record
}

// usable reports whether r is probably still the stored record.
func (r *dormantRecord) usable(now time.Time) bool {
	return r.epoch.Err() == nil && now.Sub(r.stopped) < maxDormantAge
}

func (r *dormantRecord) size() int {
	return len(r.key) + cap(r.State) + cap(r.Meta) + r.consumed.Size() + dormantOverhead
}

// dormantRecords holds the records of the keys that became dormant last. The zero value is empty.
// It is safe for concurrent use.
type dormantRecords struct {
	mu    sync.Mutex
	byKey map[string]*list.Element
	order list.List // of *dormantRecord, oldest first
	bytes int
}

// add adds r unless it is too large, and drops the records that are unusable or exceed the limit.
func (d *dormantRecords) add(r *dormantRecord) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.removeLocked(r.key)
	if r.size() > maxDormantRecordBytes {
		return
	}
	for d.order.Len() > 0 {
		oldest := d.order.Front().Value.(*dormantRecord)
		if oldest.usable(r.stopped) && d.bytes+r.size() <= maxDormantBytes {
			break
		}
		d.removeLocked(oldest.key)
	}
	if d.byKey == nil {
		d.byKey = make(map[string]*list.Element)
	}
	d.byKey[r.key] = d.order.PushBack(r)
	d.bytes += r.size()
}

// take removes the record of key, and returns it. It returns nil if there is none.
func (d *dormantRecords) take(key string) *dormantRecord {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.removeLocked(key)
}

func (d *dormantRecords) removeLocked(key string) *dormantRecord {
	e := d.byKey[key]
	if e == nil {
		return nil
	}
	delete(d.byKey, key)
	r := d.order.Remove(e).(*dormantRecord)
	d.bytes -= r.size()
	return r
}
