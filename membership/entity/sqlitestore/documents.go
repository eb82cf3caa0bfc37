package sqlitestore

import (
	"context"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// documentStatements holds the SQL of the methods of [entity.DocumentStore].
type documentStatements struct {
	documentSchema                                           []string
	hasDocuments, setDocument, deleteDocument, scanDocuments string
}

func newDocumentStatements(fill func(string) string, table string) documentStatements {
	return documentStatements{
		documentSchema: []string{
			// The columns kind and key are text, for the application. The raw ones equal those of the state.
			fill(`CREATE TABLE IF NOT EXISTS {docs} (kind TEXT NOT NULL, key TEXT NOT NULL,
				raw_kind BLOB NOT NULL, raw_key BLOB NOT NULL, doc TEXT NOT NULL, PRIMARY KEY (raw_kind, raw_key))`),
			// This fails if another table has the name.
			fill(`SELECT kind, key, raw_kind, raw_key, doc FROM {docs} LIMIT 0`),
		},
		hasDocuments: `SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = '` + table + `_docs')`,

		// With a unique index of the application, REPLACE would delete the document of another key.
		setDocument: fill(`INSERT INTO {docs} (raw_kind, raw_key, kind, key, doc) VALUES ({kind}, {key}, ?3, ?4, ?5)
			ON CONFLICT (raw_kind, raw_key) DO UPDATE SET doc = excluded.doc`),
		deleteDocument: fill(`DELETE FROM {docs} WHERE raw_kind = {kind} AND raw_key = {key}`),
		scanDocuments:  fill(`SELECT raw_key, doc FROM {docs} WHERE raw_kind = {kind} AND raw_key >= {key} ORDER BY raw_key`),
	}
}

// EnableDocuments implements [entity.DocumentStore].
func (s *Store) EnableDocuments(ctx context.Context) error {
	err := s.update(ctx, func(tx *transaction) error { return tx.execAll(s.sql.documentSchema) })
	if err != nil && locked(err) {
		err = sqlbase.Unavailable(err)
	}
	return wrap("prepare the table of documents", err)
}

// hasDocuments reports whether the table of documents exists.
func (s *Store) hasDocuments(ctx context.Context) (exists bool, err error) {
	err = s.row(ctx, s.sql.hasDocuments, nil, &exists)
	return exists, err
}

// ScanDocuments implements [entity.DocumentStore].
func (s *Store) ScanDocuments(ctx context.Context, kind, cursor string, limit int) (page []entity.Document, next string, err error) {
	if exists, err := s.hasDocuments(ctx); !exists {
		return nil, "", wrap("scan documents", err)
	}
	entries, next, err := s.scan(ctx, s.sql.scanDocuments, kind, cursor, limit)
	for _, e := range entries {
		page = append(page, entity.Document{Key: e.Key, JSON: e.State})
	}
	return page, next, wrap("scan documents", err)
}

// writeDocument replaces a document, or deletes it if doc is empty.
func (s *Store) writeDocument(tx *transaction, kind, key string, doc []byte) (err error) {
	if len(doc) == 0 {
		_, err = tx.exec(s.sql.deleteDocument, []byte(kind), []byte(key))
	} else {
		_, err = tx.exec(s.sql.setDocument, []byte(kind), []byte(key), sqlbase.Text(kind), sqlbase.Text(key), string(doc))
	}
	if err != nil && !databaseFault(err) {
		return sqlbase.Rejected(err)
	}
	return err
}

// databaseFault reports whether any other write could have failed with err too. A trigger chooses the
// text of its error, so only these can be listed.
func databaseFault(err error) bool {
	if strings.HasPrefix(err.Error(), "constraint failed") { // some drivers mark a trigger's own error so
		return false
	}
	texts := []string{
		"disk I/O error", "database or disk is full", "disk image is malformed", "out of memory", "unable to open database file",
		// The schema, or a trigger, is broken.
		"no such table:", "no such column:", "no such function:", "no such module:", "no such collation sequence:", "unknown function:",
		"has no column named", "values were supplied", "foreign key mismatch", "ON CONFLICT clause does not match", "because it is a view",
	}
	return locked(err) || readOnly(err) || slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(err.Error(), text) })
}

// deferredViolation reports whether a COMMIT was refused because of a row that a trigger has written.
func deferredViolation(err error) bool {
	return strings.Contains(err.Error(), "FOREIGN KEY constraint failed")
}
