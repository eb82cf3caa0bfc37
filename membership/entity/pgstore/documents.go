package pgstore

import (
	"context"
	"database/sql"
	_ "embed"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

//go:embed documents.sql
var documentsSQL string

// documentsFunction is the suffix of the function in documents.sql.
const documentsFunction = "_docs_v1"

// documentStatements holds the SQL of the methods of [entity.DocumentStore].
type documentStatements struct{ writeDocuments, scanDocuments string }

func newDocumentStatements(fill func(string) string) documentStatements {
	return documentStatements{
		writeDocuments: fill(`SELECT {write_docs}($1::bytea, $2::bytea)`),

		// The table has no index on kinds, which every change would pay for. The documents of other kinds
		// are returned without their content, for the cursor.
		scanDocuments: fill(`SELECT id, key, doc FROM (
				SELECT *, coalesce(sum(octet_length(doc)) OVER (ORDER BY id ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING), 0) AS before FROM (
					SELECT id, coalesce(raw_key, convert_to(key, 'UTF8')) AS key,
						CASE WHEN convert_to(kind, 'UTF8') = $2::bytea THEN doc::text END AS doc
					FROM {docs} WHERE id > $1::bytea AND {replan} ORDER BY id LIMIT (SELECT $3::bigint)
				) AS examined
			) AS sized WHERE before < $4 ORDER BY id`),
	}
}

// EnableDocuments implements [entity.DocumentStore]. It runs documents.sql unless its table and its
// function exist, which locks no other table.
func (s *TxStore) EnableDocuments(ctx context.Context) error {
	if err := s.enableDocuments(ctx); err != nil {
		return startError(fmt.Errorf("prepare table %s_docs, which documents.sql defines: %w", s.table, err))
	}
	return nil
}

// enableDocuments creates the table of documents and its function, or updates them, and checks that they work.
func (s *TxStore) enableDocuments(ctx context.Context) error {
	t := s.table
	bothExist, err := sqlbase.QueryOne(ctx, s.pool, sqlbase.ScanValue[bool], `SELECT to_regclass($1) IS NOT NULL AND to_regproc($2) IS NOT NULL`,
		t.quoted("_docs"), t.quoted(documentsFunction))
	if err != nil {
		return err
	}

	// If the table and the function exist, revise replaces the function if it is outdated. Otherwise the whole script
	// runs.
	script := strings.ReplaceAll(documentsSQL, defaultTable, t.name)
	if bothExist {
		err = t.revise(ctx, s.pool, documentsFunction, documentsRevision, script)
	} else {
		err = t.runScript(ctx, s.pool.SQL, script)
	}
	if err != nil {
		return err
	}

	// After the schema was renamed or restored under another name, the function may still use the tables of the old
	// schema. rebind points it at the tables of this store.
	if err := t.rebind(ctx, s.pool, documentsFunction); err != nil {
		return err
	}

	// A crash would empty an unlogged table.
	if err := checkLogged(ctx, s.pool, t.quoted("_docs")); err != nil {
		return err
	}

	// As a test, call the function with no IDs and no changes. That needs the same columns, index and privileges as any
	// other call.
	_, err = s.pool.Exec(ctx, s.sql.writeDocuments, []byte{}, []byte("[]"))
	return err
}

// hasDocuments reports whether the table of documents exists.
func (s *TxStore) hasDocuments(ctx context.Context) (bool, error) {
	return sqlbase.QueryOne(ctx, s.pool, sqlbase.ScanValue[bool], `SELECT to_regclass($1) IS NOT NULL`, s.table.quoted("_docs"))
}

// ScanDocuments implements [entity.DocumentStore]. A complete scan reads the documents of every kind.
func (s *TxStore) ScanDocuments(ctx context.Context, kind, cursor string, limit int) (page []entity.Document, next string, err error) {
	after, err := sqlbase.ParseCursor(cursor, limit)
	if err != nil {
		return nil, "", wrap("scan documents", err)
	}
	if exists, err := s.hasDocuments(ctx); !exists {
		return nil, "", wrap("scan documents", err)
	}
	type row struct {
		id []byte
		entity.Document
	}
	rows, err := sqlbase.QueryAll(ctx, s.pool, func(rows *sql.Rows, r *row) error {
		return rows.Scan(&r.id, &r.Key, &r.JSON)
	}, s.sql.scanDocuments, blob(after), []byte(kind), min(limit, sqlbase.BulkRows), sqlbase.PageBytes)
	for _, r := range rows {
		if r.JSON != nil {
			page = append(page, r.Document)
		}
		next = hex.EncodeToString(r.id)
	}
	return page, next, wrap("scan documents", err)
}

// writeDocuments gives each of the records exactly its document.
func (s *TxStore) writeDocuments(ctx context.Context, records []entity.StoredRecord) error {
	needed, err := sqlbase.PrepareDocuments(ctx, records, s.hasDocuments, s.enableDocuments)
	if !needed {
		return err
	}
	// The function's search for an ID takes time in proportion to the list.
	for records := range slices.Chunk(records, 256) {
		var ids []byte
		var changes objects
		for _, r := range records {
			id := sqlbase.RowID(r.Kind, r.Key)
			ids = append(ids, id...)
			changes.addDocument(id, r.Kind, r.Key, sqlbase.CleanDocument(r.Document))
		}
		if _, err := s.pool.Exec(ctx, s.sql.writeDocuments, ids, changes.bytes()); err != nil {
			return err
		}
	}
	return nil
}

// addDocument adds a change for the function in documents.sql. The document is valid JSON, or empty.
func (o *objects) addDocument(id []byte, kind, key string, doc []byte) {
	text := sqlbase.Text(key)
	*o = fmt.Appendf(*o, `,{"id":"\\x%x","kind":"\\x%x","key":"\\x%x"`, id, sqlbase.Text(kind), text)
	if text != key {
		*o = fmt.Appendf(*o, `,"raw_key":"\\x%x"`, key)
	}
	if len(doc) > 0 {
		*o = fmt.Appendf(*o, `,"doc":%s`, doc)
	}
	*o = append(*o, '}')
}

// rejectDocuments decides the fate of a batch for which the function in documents.sql has returned err.
func rejectDocuments(batch []*sqlbase.Write, err error) {
	text := err.Error()
	suspect := func(w *sqlbase.Write) bool { return strings.Contains(text, hex.EncodeToString(w.ID[:])) }
	if !slices.ContainsFunc(batch, suspect) {
		suspect = func(w *sqlbase.Write) bool { return w.SetDocument }
	}
	sqlbase.Isolate(batch, sqlbase.Rejected(err), suspect)
}
