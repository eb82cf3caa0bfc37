package entity

import (
	"context"
	"fmt"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// copyStatuses completes the copy of a page of the queue with the columns that a [Message] lacks.
func copyStatuses(ctx context.Context, from, to copyEnd, page []Message) error {
	var ids []string
	for _, m := range page {
		ids = append(ids, m.ID)
	}
	lost, err := store.CopyStatuses(ctx, from.BulkStore, to.BulkStore, ids)
	if err != nil {
		return fmt.Errorf("copy the statuses of messages and alarms: %w", err)
	}
	if lost > 0 {
		to.log.Warn("the destination of the copy has no column for last errors; its rows are otherwise complete", "rows", lost)
	}
	return nil
}
