package entity

import (
	"context"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// scanPage is the number of keys that a scan requests from a store at once.
const scanPage = 1000

// storePages implements admin.Pages.
type storePages struct {
	*capabilities
	kind string
}

func (p storePages) Scan(ctx context.Context, cursor string, visit protocol.Visitor) (string, error) {
	if p.scanner.err != nil {
		return "", p.scanner.err
	}
	page, next, err := p.scanner.impl.Scan(ctx, p.kind, cursor, scanPage)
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
	if p.purger.err != nil {
		return 0, "", p.purger.err
	}
	purged, next, err := p.purger.impl.Purge(ctx, p.kind, cursor, age)
	return purged, next, store.ReadError(err)
}

func (p storePages) EnableDocuments(ctx context.Context) error {
	if p.documents.err != nil {
		return p.documents.err
	}
	return p.documents.impl.EnableDocuments(ctx)
}

func (p storePages) Records(ctx context.Context, cursor string, visit func(kind, key string, r store.Record)) (string, error) {
	if p.bulk.err != nil {
		return "", p.bulk.err
	}
	page, next, err := p.bulk.impl.ReadRecords(ctx, cursor)
	if err != nil {
		return "", store.ReadError(err)
	}
	for _, r := range page {
		if p.bulk.inherited && p.tx.err == nil { // the wrapper may translate the states, as by encrypting them
			r.Record, err = p.tx.impl.Fetch(ctx, r.Kind, r.Key)
			if err != nil {
				return "", store.ReadError(err)
			}
		}
		visit(r.Kind, r.Key, store.Record(r.Record))
	}
	return next, nil
}

func (p storePages) Queue(ctx context.Context, cursor string) ([]store.Message, string, error) {
	if p.bulk.err != nil {
		return nil, "", p.bulk.err
	}
	rows, next, err := p.bulk.impl.ReadQueue(ctx, cursor)
	return internalMessages(rows), next, store.ReadError(err)
}

func (p storePages) WriteQueue(ctx context.Context, messages []store.Message) error {
	if p.bulk.err != nil {
		return p.bulk.err
	}
	var rows Rows
	for _, m := range messages {
		rows.Queue = append(rows.Queue, Message(m))
	}
	return store.WriteError(p.bulk.impl.WriteRows(ctx, rows))
}
