package mysqlstore

import (
	"context"
	"database/sql"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// EnableDocuments implements [entity.DocumentStore].
func (s *Store) EnableDocuments(ctx context.Context) error {
	if err := s.prepare(ctx, docsTable); err != nil {
		return startError(err)
	}
	return nil
}

func (s *Store) hasDocuments(ctx context.Context) (bool, error) { return s.exists(ctx, docsTable) }

// ScanDocuments implements [entity.DocumentStore]. A complete scan reads the documents of every kind.
func (s *Store) ScanDocuments(ctx context.Context, kind, cursor string, limit int) (page []entity.Document, next string, err error) {
	if exists, err := s.hasDocuments(ctx); !exists {
		return nil, "", wrap("scan documents", err)
	}
	w := walk{table: docsTable, cursor: cursor, limit: limit, size: `IF(CAST(kind AS BINARY) = ?, size, NULL)`, sizeArgs: []any{[]byte(sqlbase.Text(kind))}}
	page, next, err = s.readPage(ctx, w, func(c conn, refs []ref) ([]entity.Document, error) {
		return c.find(docsTable, `raw_key, doc`, refs, noLock, func(rows *sql.Rows, d *entity.Document) error {
			return rows.Scan(&d.Key, &d.JSON)
		})
	})
	return page, next, wrap("scan documents", err)
}

// A document is the new document of a key. If json is empty, the key has none.
type document struct {
	ref
	kind, key string
	json      []byte
}

// replaceDocuments is like setDocuments for rows that are not locked yet.
func (c conn) replaceDocuments(documents []document) error {
	var refs []ref
	for _, d := range documents {
		refs = append(refs, d.ref)
	}
	existing, err := c.lockExisting(docsTable, refs, awaitLocks)
	if err != nil {
		return err
	}
	return c.setDocuments(documents, existing)
}

// setDocuments writes documents, and deletes the rows of the empty ones. The map existing is true for each row that
// exists and that the transaction has locked. The error wraps entity.ErrDocument if the table rejects a document.
func (c conn) setDocuments(documents []document, existing presence) error {
	var removed []ref
	var created, replaced [][]any
	for _, d := range documents {
		// The columns are id, kind, key, raw_key, size and doc. Text replaces the bytes that a text column cannot hold,
		// so raw_key keeps the exact key.
		row := []any{[]byte(d.id), sqlbase.Text(d.kind), sqlbase.Text(d.key), []byte(d.key), len(d.json), string(d.json)}
		switch {
		case existing[d.ref] && len(d.json) == 0:
			removed = append(removed, d.ref)
		case existing[d.ref]:
			replaced = append(replaced, row)
		case len(d.json) > 0:
			// A new row gets a plain insert. The application may have added a unique index to the table. If the row
			// violated that index, an upsert would overwrite the document of another key instead of failing.
			created = append(created, row)
		}
	}

	_, err := c.remove(docsTable, removed)
	if err == nil {
		err = c.insert(docsTable, replaced, docsTable.replace)
	}
	if err == nil {
		err = c.insert(docsTable, created, noUpsert)
	}
	if badRow(err) { // a document's content may be the cause, as when it violates a constraint
		return sqlbase.Rejected(err)
	}
	return err
}
