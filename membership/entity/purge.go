package entity

import (
	"cmp"
	"context"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/admin"
	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
)

// A Purger is a [TxStore] that can remove the records of deleted keys, for [Admin.Purge]. The first
// version that its Commit gives a key must exceed every version that the key had before a purge. The
// stores of this module implement it, and use the time in microseconds.
type Purger interface {
	// Purge examines a page of a kind's records, and counts those that it removes. It removes a
	// record only if the key has no alarm, and its last write was a Commit of an empty state, more
	// than age ago by the store's clock. The check and the removal are atomic. It may skip a record
	// that is being changed.
	//
	// Cursors work as in [Scanner.Scan]. After an error, the page may have been purged.
	Purge(ctx context.Context, kind, cursor string, age time.Duration) (purged int, next string, err error)
}

// PurgeOptions customizes [Admin.Purge].
type PurgeOptions struct {
	// OlderThan is the time for which a key must have been deleted. It is at least an hour, and no
	// delay or clock error may come close to it. The default is 7 days.
	OlderThan time.Duration

	// Progress is called after each batch, with the number of keys purged so far. The default is
	// none.
	Progress func(purged int)
}

// Purge removes the rows that a kind's deleted keys have left in its store, and counts them. It works in
// small batches while the hosts serve, and can be repeated after an error. A key keeps its row while it has
// an alarm or remembers a request ID. If a purged key is created again, its version still grows.
//
// The error wraps [ErrConfig] unless every host has Handlers and a Store that is a [Purger]. If ctx has no
// deadline, each batch has 10 minutes. The count omits a batch whose reply was lost.
func (a Admin) Purge(ctx context.Context, kind string, o PurgeOptions) (purged int, _ error) {
	q := admin.Request{Kind: kind, Age: cmp.Or(o.OlderThan, 7*24*time.Hour)}
	for {
		batch, cancel := flow.DefaultTimeout(ctx, 10*time.Minute)
		r, err := a.do(batch, admin.PurgeEvent, q)
		cancel()
		if err != nil {
			return purged, err
		}
		purged += r.Count
		if o.Progress != nil {
			o.Progress(purged)
		}
		if len(r.NextCursor) == 0 {
			return purged, nil
		}
		q.Cursor = r.NextCursor
	}
}
