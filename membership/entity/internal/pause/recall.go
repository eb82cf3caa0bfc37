package pause

import (
	"context"
	"fmt"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// Recall follows the deletion of a kind's rows, and returns once no instance starts them any more. It acts like
// a pause of no length: each instance returns the rows that it has not started, and can take again only those that
// still exist. Instances read the pause before they deliver anyway, so this needs no network, and adds no read.
// They also load their states again, so no job starts from one that was erased.
//
// Recall takes a [Lease], unless the kind is paused. Its error wraps ErrIncomplete.
func Recall(ctx context.Context, records store.Backend, kind string) error {
	paused, err := store.TouchPause(ctx, records, kind)
	if err == nil && !paused {
		err = AwaitLease(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w: the data is deleted, but a replica that has loaded it may still start its handler: %v", protocol.ErrIncomplete, err)
	}
	return nil
}

// RecallOutOfReach calls [Recall] if the operator's request may have missed an instance.
func (s *Switch) RecallOutOfReach(ctx context.Context) error {
	if !s.Replica || len(s.Router.Cluster().Separated()) == 0 {
		return nil
	}
	return Recall(ctx, s.Records, s.Router.Kind())
}

// noteVersion looks for a recall in the result of a read.
func (s *Switch) noteVersion(stored store.Pause) {
	last := s.seen.Load() // nil at the start, when the host has no rows
	changed := last != nil && last.Version != stored.Version
	if changed && s.Replica && s.Recalled != nil {
		s.Recalled()
	}
	s.seen.Store(&stored) // only now, or a concurrent read could admit a recalled row
}
