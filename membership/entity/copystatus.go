package entity

import (
	"context"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// A statusCopy completes the copy of a queue with the columns that a [Message] lacks.
type statusCopy struct {
	from, to copyEnd

	// These fields are used if the destination has no such columns.
	errors int
	parked map[string]map[string]store.LastError // by kind and store.FailureKey
}

func newStatusCopy(from, to copyEnd) *statusCopy {
	return &statusCopy{from: from, to: to, parked: make(map[string]map[string]store.LastError)}
}

// add copies the columns of a page that the destination has received.
func (c *statusCopy) add(ctx context.Context, page []Message) error {
	var ids []string
	for _, m := range page {
		ids = append(ids, m.ID)
	}
	left, err := store.CopyStatuses(ctx, c.from.BulkStore, c.to.BulkStore, ids)
	if err != nil {
		return fmt.Errorf("copy the statuses of messages and alarms: %w", err)
	}
	c.errors += len(left)
	for _, r := range left {
		if r.Status != store.StatusParked || len(c.parked[r.Kind]) == store.MaxCount {
			continue
		}
		if c.parked[r.Kind] == nil {
			c.parked[r.Kind] = make(map[string]store.LastError)
		}
		e := store.LastError{At: time.Now(), Text: wire.Cut(r.Error, store.MaxBriefErrorLen)}
		c.parked[r.Kind][store.FailureKey(r.ID, r.Key, r.Method)] = e
	}
	return nil
}

// finish saves the errors of parked rows as the compatibility adapter does, because no further attempt would
// show them again. It adds records, so it must follow the verification.
func (c *statusCopy) finish(ctx context.Context) error {
	if c.errors == 0 {
		return nil
	}
	c.to.log.Warn("the destination of the copy has no column for last errors, and keeps only those of parked rows", "rows", c.errors)
	saved := store.ErrorLog{Records: c.to.own(), Client: store.NewClient(c.to.own())}
	for kind, byID := range c.parked {
		if err := saved.Add(ctx, kind, byID); err != nil {
			return fmt.Errorf("copy the errors of parked messages and alarms: %w", err)
		}
	}
	return nil
}
