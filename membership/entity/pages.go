package entity

import (
	"context"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// storePages implements admin.Pages.
type storePages struct {
	store Store
	kind  string

	// translates reports a wrapper whose inherited methods would bypass its translation of rows.
	translates bool
}

func (p storePages) Scan(ctx context.Context, cursor string, visit protocol.Visitor) (string, error) {
	scanner, ok := p.store.(Scanner)
	if !ok {
		return "", fmt.Errorf("%w: Store of type %T is not a Scanner", ErrConfig, p.store)
	}
	page, next, err := scanner.Scan(ctx, p.kind, cursor, scanPage)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrStore, err)
	}
	for _, e := range page {
		if !visit(e.Key, e.State) {
			return "", protocol.ErrScanStopped
		}
	}
	return next, nil
}

func (p storePages) Purge(ctx context.Context, cursor string, age time.Duration) (int, string, error) {
	purger, ok := p.store.(Purger)
	if !ok {
		return 0, "", fmt.Errorf("%w: Store of type %T is not a Purger", ErrConfig, p.store)
	}
	if p.translates && embeds[Purger](p.store) {
		return 0, "", fmt.Errorf("%w: Store of type %T translates rows, which the Purge that it inherits would bypass", ErrConfig, p.store)
	}
	purged, next, err := purger.Purge(ctx, p.kind, cursor, age)
	if err != nil {
		return 0, "", fmt.Errorf("%w: %v", ErrStore, err)
	}
	return purged, next, nil
}

func (p storePages) EnableDocuments(ctx context.Context) error {
	documents, ok := p.store.(DocumentStore)
	if !ok {
		return fmt.Errorf("%w: Store of type %T is not a DocumentStore", ErrConfig, p.store)
	}
	return documents.EnableDocuments(ctx)
}

func (p storePages) Records(ctx context.Context, cursor string, visit func(kind, key string, r store.Record)) (string, error) {
	bulk, err := p.bulk()
	if err != nil {
		return "", err
	}
	page, next, err := bulk.ReadRecords(ctx, cursor)
	if err != nil {
		return "", fmt.Errorf("%w: %v", ErrStore, err)
	}
	wrapper, wraps := p.store.(TxStore)
	wraps = wraps && embeds[BulkStore](p.store)
	for _, r := range page {
		if wraps { // it may translate the states, as by encrypting them
			r.Record, err = wrapper.Fetch(ctx, r.Kind, r.Key)
			if err != nil {
				return "", fmt.Errorf("%w: %v", ErrStore, err)
			}
		}
		visit(r.Kind, r.Key, store.Record(r.Record))
	}
	return next, nil
}

func (p storePages) Queue(ctx context.Context, cursor string) ([]store.Message, string, error) {
	bulk, err := p.bulk()
	if err != nil {
		return nil, "", err
	}
	rows, next, err := bulk.ReadQueue(ctx, cursor)
	if err != nil {
		return nil, "", fmt.Errorf("%w: %v", ErrStore, err)
	}
	return internalMessages(rows), next, nil
}

func (p storePages) WriteQueue(ctx context.Context, messages []store.Message) error {
	bulk, err := p.bulk()
	if err != nil {
		return err
	}
	var rows Rows
	for _, m := range messages {
		rows.Queue = append(rows.Queue, Message(m))
	}
	if err := bulk.WriteRows(ctx, rows); err != nil {
		return fmt.Errorf("%w: %v", ErrUnknownOutcome, err)
	}
	return nil
}

func (p storePages) bulk() (BulkStore, error) {
	bulk, ok := p.store.(BulkStore)
	if !ok || p.translates && embeds[BulkStore](p.store) {
		return nil, fmt.Errorf("%w: Store of type %T is not a BulkStore, or translates the rows of one", ErrConfig, p.store)
	}
	return bulk, nil
}
