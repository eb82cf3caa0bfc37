package store

import (
	"context"
	"fmt"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// WithErrors calls list, which reads rows through the Pending method of any store. It adds their last errors,
// which that method omits, from those of this module's stores that the call has reached.
func WithErrors(ctx context.Context, list func(context.Context) ([]Row, error)) ([]Row, error) {
	var reads trace
	rows, err := list(reads.attach(ctx))
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	for _, at := range reads.sources() {
		finder, ok := innerTable(at.store).(Finder)
		if !ok {
			continue
		}
		if err := addErrors(ctx, finder, rows); err != nil {
			return nil, fmt.Errorf("%w: %v", protocol.ErrStore, err)
		}
	}
	return rows, nil
}

func addErrors(ctx context.Context, finder Finder, rows []Row) error {
	ids := make([]string, len(rows))
	byID := make(map[string]*Row, len(rows))
	for i, r := range rows {
		ids[i] = r.ID
		byID[r.ID] = &rows[i]
	}
	found, err := finder.Find(ctx, ids)
	if err != nil {
		return err
	}
	for _, stored := range found {
		// A row with another Due has changed between the two reads.
		if r := byID[stored.ID]; r != nil && r.Due.Equal(stored.Due) {
			r.Error = Decode(stored).Error
		}
	}
	return nil
}
