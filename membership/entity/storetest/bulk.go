package storetest

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// ReadRecords implements [entity.BulkStore].
func (m *Memory) ReadRecords(ctx context.Context, cursor string) (page []entity.StoredRecord, next string, err error) {
	if err := ctx.Err(); err != nil {
		return nil, "", err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	names := make(map[string]name, len(m.records))
	for n := range m.records {
		names[string(sqlbase.RowID(n.kind, n.key))] = n
	}
	page, next = pageOf(names, cursor, func(n name) (entity.StoredRecord, int) {
		r := cloneRecord(m.records[n])
		doc := bytes.Clone(m.documents[n])
		return entity.StoredRecord{Kind: n.kind, Key: n.key, Record: r, Deleted: m.deleted[n], Document: doc}, len(n.key) + len(r.State) + len(r.Meta) + len(doc)
	})
	return page, next, nil
}

// ReadQueue implements [entity.BulkStore].
func (m *Memory) ReadQueue(ctx context.Context, cursor string) (page []entity.Message, next string, err error) {
	if err := ctx.Err(); err != nil {
		return nil, "", err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	page, next = pageOf(m.queue, cursor, func(stored *store.Row) (entity.Message, int) {
		row := entity.Message(stored.Message)
		row.Body = bytes.Clone(row.Body)
		return row, len(row.Key) + len(row.Body)
	})
	return page, next, nil
}

// pageOf returns the rows whose IDs follow cursor. Read returns one row and its size.
func pageOf[V, T any](byID map[string]V, cursor string, read func(V) (T, int)) (page []T, next string) {
	total := 0
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		if id <= cursor {
			continue
		}
		row, size := read(byID[id])
		page = append(page, row)
		total += size
		if len(page) == sqlbase.BulkRows || total >= sqlbase.PageBytes {
			return page, id
		}
	}
	return page, ""
}

// WriteRows implements [entity.BulkStore].
func (m *Memory) WriteRows(ctx context.Context, rows entity.Rows) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range rows.Records {
		m.records[name{r.Kind, r.Key}] = cloneRecord(r.Record)
		m.noteWriteLocked(name{r.Kind, r.Key}, r.Deleted)
		m.setDocumentLocked(name{r.Kind, r.Key}, r.Document)
	}
	for _, row := range rows.Queue {
		row.ID = sqlbase.QueueID(&row)
		m.putLocked(row)
	}
	return nil
}

// DeleteRows implements [entity.BulkStore].
func (m *Memory) DeleteRows(ctx context.Context, rows entity.Rows) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range rows.Records {
		delete(m.deleted, name{r.Kind, r.Key})
		delete(m.records, name{r.Kind, r.Key})
		delete(m.documents, name{r.Kind, r.Key})
	}
	for _, row := range rows.Queue {
		delete(m.queue, row.ID)
	}
	return nil
}

func cloneRecord(r entity.Record) entity.Record {
	return entity.Record{State: bytes.Clone(r.State), Meta: bytes.Clone(r.Meta), Version: r.Version}
}
