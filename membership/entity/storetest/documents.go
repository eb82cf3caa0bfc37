package storetest

import (
	"bytes"
	"cmp"
	"context"
	"fmt"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// EnableDocuments implements [entity.DocumentStore].
func (m *Memory) EnableDocuments(ctx context.Context) error { return ctx.Err() }

// ScanDocuments implements [entity.DocumentStore].
func (m *Memory) ScanDocuments(ctx context.Context, kind, cursor string, limit int) (page []entity.Document, next string, err error) {
	if err := cmp.Or(ctx.Err(), sqlbase.CheckLimit(limit)); err != nil {
		return nil, "", fmt.Errorf("storetest: scan documents: %w", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	size := 0
	for _, key := range keysFrom(m.documents, kind, cursor) {
		if len(page) == limit || size >= sqlbase.PageBytes {
			return page, key, nil // not the first key, so not empty
		}
		doc := m.documents[name{kind, key}]
		page = append(page, entity.Document{Key: key, JSON: bytes.Clone(doc)})
		size += len(key) + len(doc)
	}
	return page, "", nil
}

// setDocumentLocked replaces a document, or deletes it if doc is empty.
func (m *Memory) setDocumentLocked(n name, doc []byte) {
	doc = sqlbase.CleanDocument(doc)
	if len(doc) == 0 {
		delete(m.documents, n)
		return
	}
	m.documents[n] = doc
}
