package mysqlstore

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// ReadRecords implements [entity.BulkStore].
func (s *Store) ReadRecords(ctx context.Context, cursor string) (page []entity.StoredRecord, next string, err error) {
	withDocuments, err := s.hasDocuments(ctx)
	if err != nil {
		return nil, "", wrap("read records", err)
	}
	w := walk{table: statesTable, cursor: cursor, limit: sqlbase.BulkRows, size: `size`}
	if withDocuments {
		w.size = `{table}.size + COALESCE((SELECT d.size FROM {docs} AS d WHERE d.id = {table}.id), 0)`
	}
	page, next, err = s.readPage(ctx, w, func(c conn, refs []ref) ([]entity.StoredRecord, error) {
		records, err := c.find(statesTable, `kind, {key}, version, deleted, state, meta`, refs, noLock, scanRecord)
		if err != nil || !withDocuments {
			return records, err
		}
		documents, err := c.findMap[[]byte](docsTable, `doc`, refs, noLock)
		for i, r := range records {
			records[i].Document = documents[string(sqlbase.RowID(r.Kind, r.Key))]
		}
		return records, err
	})
	return page, next, wrap("read records", err)
}

func scanRecord(rows *sql.Rows, r *entity.StoredRecord) error {
	var deleted sql.NullInt64
	err := rows.Scan(&r.Kind, &r.Key, &r.Version, &deleted, &r.State, &r.Meta)
	if deleted.Valid {
		r.Deleted = time.UnixMicro(deleted.Int64)
	}
	return err
}

// ReadQueue implements [entity.BulkStore]. In a sealed store it waits for the open transactions that have
// enqueued a message, because not all of them lock the seal. With Config.AllowReadOnly it always waits, because
// there may be no seal.
func (s *Store) ReadQueue(ctx context.Context, cursor string) (page []entity.Message, next string, err error) {
	sealed, err := sqlbase.Sealed(ctx, s)
	if err != nil {
		return nil, "", err
	}
	lock := ""
	if sealed || s.engine.config.AllowReadOnly {
		lock = ` LOCK IN SHARE MODE`
	}
	sh := s.shards.all()[0] // the gateway merges the rows of all shards
	rows, err := sh.read(ctx, current(func(c conn) ([]queued, error) {
		return c.query(scanQueued, `SELECT `+queuedColumns+` FROM {queue} WHERE id > ? ORDER BY id LIMIT ?`+lock, []byte(cursor), sqlbase.BulkRows)
	}))
	if len(rows) == 0 {
		return nil, "", wrap("read queue", err)
	}
	rows = sqlbase.Prefix(rows, sqlbase.BulkRows, sqlbase.PageBytes, func(q queued) int { return q.ref.size })
	page, err = sh.read(ctx, func(c conn) ([]entity.Message, error) { return c.loadBodies(rows) })
	return page, rows[len(rows)-1].ID, wrap("read queue", err)
}

// WriteRows implements [entity.BulkStore]. It uses one transaction for each shard.
func (s *Store) WriteRows(ctx context.Context, rows entity.Rows) error {
	// Outside strict mode, the server would truncate these columns.
	tooLong := func(m entity.Message) bool { return len(m.Kind) > 255 || len(sqlbase.QueueID(&m)) > 2*idLen }
	if slices.ContainsFunc(rows.Queue, tooLong) {
		return errors.New("mysqlstore: write rows: the kind of a message exceeds the limit of 255 bytes, or its ID that of 64")
	}
	withDocuments, err := sqlbase.PrepareDocuments(ctx, rows.Records, s.hasDocuments, s.EnableDocuments)
	if err != nil {
		return wrap("write rows", err)
	}
	return wrap("write rows", s.changeRows(ctx, rows, func(c conn, rows entity.Rows) error { return c.writeRows(rows, withDocuments) }))
}

// writeRows writes records and queued rows, and replaces the rows that have the same IDs. If withDocuments is set, it
// also replaces each record's document, so that a record without a document loses its stored one.
func (c conn) writeRows(rows entity.Rows, withDocuments bool) error {
	var states, queue [][]any
	var documents []document
	for _, r := range rows.Records {
		id := sqlbase.RowID(r.Kind, r.Key)
		states = append(states, stateValues(id, &r))
		if withDocuments {
			documents = append(documents, document{stateRef(id), r.Kind, r.Key, sqlbase.CleanDocument(r.Document)})
		}
	}

	var queueIDs []string
	for _, m := range rows.Queue {
		r := queueRef(&m)
		queueIDs = append(queueIDs, r.id)
		queue = append(queue, queueValues(r, &m, m.Attempts, m.Created.UnixMicro(), m.Due.UnixMicro()))
	}

	if err := c.insert(statesTable, states, statesTable.replace); err != nil {
		return err
	}
	if err := c.replaceDocuments(documents); err != nil {
		return err
	}

	// Replace the queued rows by deleting and inserting them. An upsert might have to change a row's receiver. Vitess
	// forbids that, because the receiver selects the row's shard.
	replaced, err := c.locate(queueIDs...)
	if err != nil {
		return err
	}
	if _, err := drop(c, replaced); err != nil {
		return err
	}
	return c.insert(queueTable, queue, noUpsert)
}

// DeleteRows implements [entity.BulkStore]. It uses one transaction for each shard.
func (s *Store) DeleteRows(ctx context.Context, rows entity.Rows) error {
	return wrap("delete rows", s.changeRows(ctx, rows, conn.deleteRows))
}

func (c conn) deleteRows(rows entity.Rows) error {
	refs := make(map[table][]ref)
	for _, r := range rows.Records {
		own := stateRef(sqlbase.RowID(r.Kind, r.Key))
		refs[statesTable] = append(refs[statesTable], own)
		if len(r.Document) > 0 {
			refs[docsTable] = append(refs[docsTable], own)
		}
	}
	for _, m := range rows.Queue {
		refs[queueTable] = append(refs[queueTable], queueRef(&m))
	}
	for t, refs := range refs {
		if _, err := c.remove(t, refs); err != nil {
			return err
		}
	}
	return nil
}

// changeRows calls f with the rows of each shard, in a transaction on it.
func (s *Store) changeRows(ctx context.Context, rows entity.Rows, f func(conn, entity.Rows) error) error {
	_, err := s.shards.askAll(ctx, func(ctx context.Context, sh *shard) (struct{}, error) {
		foreign := func(kind, key string) bool {
			id := string(sqlbase.RowID(kind, key))
			return id < sh.first || id > sh.last
		}
		own := entity.Rows{
			Records: slices.DeleteFunc(slices.Clone(rows.Records), func(r entity.StoredRecord) bool { return foreign(r.Kind, r.Key) }),
			Queue:   slices.DeleteFunc(slices.Clone(rows.Queue), func(m entity.Message) bool { return foreign(m.Kind, m.Key) }),
		}
		return sh.change(ctx, func(c conn) (struct{}, error) { return struct{}{}, f(c, own) })
	})
	return err
}
