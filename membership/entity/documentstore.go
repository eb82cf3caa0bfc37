package entity

import (
	"context"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// ErrDocument reports that an update was rolled back because its document cannot be encoded, or because
// the database has rejected it, as by a constraint or a trigger. Other keys are not affected.
var ErrDocument = protocol.ErrDocument

// A DocumentStore is a [TxStore] that keeps a JSON document beside a state, where the application can
// query it. The stores of this module implement it.
//
// Its Commit applies Commit.SetDocument in the same transaction as the state. If the database rejects
// the document, the commit has no effect, and its error wraps [ErrDocument]. Swap preserves a document,
// and a [Purger] removes it with its record.
type DocumentStore interface {
	TxStore

	// EnableDocuments creates the table of documents unless it exists, and checks that the store
	// can write it. It must have succeeded before a commit sets a document. Several processes may
	// call it at the same time. The error wraps [ErrStore] if a later call may succeed.
	EnableDocuments(ctx context.Context) error

	// ScanDocuments is like [Scanner.Scan] for the documents of a kind, including those whose keys
	// are deleted or have no record. It returns none if the table does not exist.
	ScanDocuments(ctx context.Context, kind, cursor string, limit int) (page []Document, next string, err error)
}

// A Document is for authors of stores; an application sets Kind.Document. It is a key
// with its stored document.
type Document struct {
	// Key is the entity's key.
	Key string

	// JSON is the document. The database may have changed its spacing, the order of its members,
	// and the notation of its strings and numbers.
	JSON []byte
}
