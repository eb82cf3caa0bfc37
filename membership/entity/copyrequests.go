package entity

import (
	"context"
	"fmt"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/clusterluck/clusterluck/membership/entity/internal/dedup"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// This file adds the request IDs of busy keys to a copy. A [BulkStore] does not list them.

// A requestVisitor receives a page of the rows of one key.
type requestVisitor func(ctx context.Context, kind, key string, rows []store.Request) error

func (e copyEnd) requests() *store.Requests {
	return store.NewRequests(e.BulkStore, store.NewClient(e.own()), nil)
}

// walkRequests adds the rows of records to d, and passes them to visit. It omits the rows
// that had expired when the copy began.
func (e copyEnd) walkRequests(ctx context.Context, records []StoredRecord, d *digest, visit requestVisitor) error {
	for _, r := range records {
		if err := e.walkRequestsOf(ctx, r, d, visit); err != nil {
			return err
		}
	}
	return nil
}

func (e copyEnd) walkRequestsOf(ctx context.Context, r StoredRecord, d *digest, visit requestVisitor) error {
	meta, _ := dedup.ParseMeta(r.Meta) // unreadable metadata is copied as it is
	if !meta.Moved.Any(e.began) {
		return nil
	}
	for cursor := []byte(nil); ; {
		rows, next, err := e.requests().Page(ctx, r.Kind, r.Key, cursor)
		if err != nil {
			return fmt.Errorf("read the %s: %w", e.role, err)
		}
		rows = slices.DeleteFunc(rows, func(row store.Request) bool { return !meta.Moved.Has(row, e.began) })
		for _, row := range rows {
			d.sum += hashRow(xxh3.Hash(row.ID.Name[:]), xxh3.Hash(row.ID.Content[:]), uint64(row.Moved), uint64(row.Expires), xxh3.Hash(row.Result))
		}
		if err := visit(ctx, r.Kind, r.Key, rows); err != nil || next == nil {
			return err
		}
		cursor = next
	}
}

func (e copyEnd) writeRequests(ctx context.Context, kind, key string, rows []store.Request) error {
	requests := e.requests()
	if !requests.Exists() {
		return fmt.Errorf("%w: the source has request IDs in a table that the destination lacks; migrate it, or wait until they have expired", ErrConfig)
	}
	if err := requests.Write(ctx, kind, key, rows); err != nil {
		return fmt.Errorf("write to the destination: %w", err)
	}
	return nil
}
