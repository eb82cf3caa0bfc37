package sqlitestore

import (
	"context"
	"database/sql"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// bulkStatements holds the SQL of the methods of [entity.BulkStore].
type bulkStatements struct{ readRecords, readWithDocuments, readQueue, writeRecord, writeMessage, deleteRecord string }

func newBulkStatements(fill func(string) string) bulkStatements {
	return bulkStatements{
		// The order of insertion breaks ties in the queue's indexes, so a copy keeps it.
		readRecords: fill(`SELECT rowid, kind, key, version, state, meta, deleted, NULL FROM {table} WHERE rowid > ?1 ORDER BY rowid`),
		readWithDocuments: fill(`SELECT rowid, kind, key, version, state, meta, deleted,
				(SELECT doc FROM {docs} WHERE raw_kind = t.kind AND raw_key = t.key)
			FROM {table} AS t WHERE rowid > ?1 ORDER BY rowid`),
		readQueue:   fill(`SELECT rowid, kind, {message} FROM {queue} WHERE rowid > ?1 ORDER BY rowid`),
		writeRecord: fill(`REPLACE INTO {table} (kind, key, version, state, meta, deleted) VALUES ({kind}, {key}, ?3, ifnull(?4, x''), ?5, ?6)`),
		writeMessage: fill(`REPLACE INTO {queue} (kind, key, id, method, body, created, due, attempts)
			VALUES ({kind}, {key}, ?3, ifnull(?4, x''), ifnull(?5, x''), ?6, ?7, ?8)`),
		deleteRecord: fill(`DELETE FROM {table} WHERE kind = {kind} AND key = {key}`),
	}
}

// ReadRecords implements [entity.BulkStore].
func (s *Store) ReadRecords(ctx context.Context, cursor string) (page []entity.StoredRecord, next string, err error) {
	query := s.sql.readRecords
	switch exists, err := s.hasDocuments(ctx); {
	case err != nil:
		return nil, "", wrap("read records", err)
	case exists:
		query = s.sql.readWithDocuments
	}
	page, next, err = s.readPage(ctx, query, cursor, func(rows *sql.Rows, rowid *int64, r *entity.StoredRecord) (int, error) {
		var deleted sql.NullInt64
		err := rows.Scan(rowid, &r.Kind, &r.Key, &r.Version, &r.State, &r.Meta, &deleted, &r.Document)
		if deleted.Valid {
			r.Deleted = time.UnixMicro(deleted.Int64)
		}
		return len(r.Key) + len(r.State) + len(r.Meta) + len(r.Document), err
	})
	return page, next, wrap("read records", err)
}

// ReadQueue implements [entity.BulkStore].
func (s *Store) ReadQueue(ctx context.Context, cursor string) (page []entity.Message, next string, err error) {
	page, next, err = s.readPage(ctx, s.sql.readQueue, cursor, func(rows *sql.Rows, rowid *int64, m *entity.Message) (int, error) {
		var created, due int64
		err := rows.Scan(rowid, &m.Kind, &m.ID, &m.Key, &m.Method, &m.Body, &created, &due, &m.Attempts)
		m.Created, m.Due = time.UnixMicro(created), time.UnixMicro(due)
		return len(m.Key) + len(m.Body), err
	})
	return page, next, wrap("read queue", err)
}

// readPage returns one page of a query that lists rows after a given rowid, in order. The cursor is that rowid in
// decimal, or empty for the first page. The function scan reads one row, and returns its size in bytes. The result next
// is the cursor of the following page, or empty if the rows have run out.
func (s *Store) readPage[T any](ctx context.Context, query, cursor string,
	scan func(rows *sql.Rows, rowid *int64, row *T) (int, error),
) (page []T, next string, err error) {
	after := int64(math.MinInt64)
	if cursor != "" {
		if after, err = strconv.ParseInt(cursor, 10, 64); err != nil {
			return nil, "", fmt.Errorf("invalid cursor %.80q", cursor)
		}
	}

	err = s.read(ctx, func(conn *sql.Conn) error {
		page, next = nil, "" // s.read calls this function again if the database is locked

		// The query does not take ctx, because some drivers keep the lock of an interrupted statement.
		rows, err := conn.QueryContext(context.Background(), query, after)
		if err != nil {
			return err
		}
		defer rows.Close()

		// The row that fills the page sets next, which ends the loop.
		for total := 0; next == "" && rows.Next(); {
			var rowid int64
			var row T
			size, err := scan(rows, &rowid, &row)
			if err != nil {
				return err
			}
			page = append(page, row)
			total += size
			if len(page) == sqlbase.BulkRows || total >= sqlbase.PageBytes {
				next = strconv.FormatInt(rowid, 10)
			}
		}
		return rows.Err()
	})
	if err != nil {
		return nil, "", err
	}
	return page, next, nil
}

// WriteRows implements [entity.BulkStore]. It writes all rows in one transaction.
func (s *Store) WriteRows(ctx context.Context, rows entity.Rows) error {
	// PrepareDocuments creates the table of documents if a record has a document. If that table exists, every record's
	// document is replaced, so that a record without a document loses its old one.
	withDocuments, err := sqlbase.PrepareDocuments(ctx, rows.Records, s.hasDocuments, s.EnableDocuments)
	if err != nil {
		return wrap("write rows", err)
	}
	err = s.update(ctx, func(tx *transaction) error {
		for _, r := range rows.Records {
			var deleted any // NULL unless the record has a time of deletion
			if !r.Deleted.IsZero() {
				deleted = r.Deleted.UnixMicro()
			}
			_, err := tx.exec(s.sql.writeRecord, []byte(r.Kind), []byte(r.Key), r.Version, r.State, r.Meta, deleted)
			if err == nil && withDocuments {
				err = s.writeDocument(tx, r.Kind, r.Key, sqlbase.CleanDocument(r.Document))
			}
			if err != nil {
				return err
			}
		}
		for _, m := range rows.Queue {
			// QueueID keeps the ID of a message, and derives the ID of an alarm from its kind and key.
			_, err := tx.exec(s.sql.writeMessage, []byte(m.Kind), []byte(m.Key), sqlbase.QueueID(&m), []byte(m.Method), m.Body,
				m.Created.UnixMicro(), m.Due.UnixMicro(), m.Attempts)
			if err != nil {
				return err
			}
		}
		return nil
	})
	return wrap("write rows", err)
}

// DeleteRows implements [entity.BulkStore]. It deletes all rows in one transaction.
func (s *Store) DeleteRows(ctx context.Context, rows entity.Rows) error {
	documents, err := s.hasDocuments(ctx)
	if err != nil {
		return wrap("delete rows", err)
	}
	err = s.update(ctx, func(tx *transaction) error {
		for _, r := range rows.Records {
			_, err := tx.exec(s.sql.deleteRecord, []byte(r.Kind), []byte(r.Key))
			if err == nil && documents {
				err = s.writeDocument(tx, r.Kind, r.Key, nil)
			}
			if err != nil {
				return err
			}
		}
		for _, m := range rows.Queue {
			if _, err := tx.exec(s.sql.drop, m.ID); err != nil {
				return err
			}
		}
		return nil
	})
	return wrap("delete rows", err)
}
