package entity

import (
	"context"
	"time"
)

// A BulkStore is a [Store] whose rows can be read and written verbatim, which [CopyStore] needs. The
// results of sqlitestore.New, pgstore.NewTx, mysqlstore.New and storetest.NewMemory implement it.
//
// Its methods bypass the version check, so no host may use the store while they write, except that
// [Admin.Import] adds messages to a paused kind. A type that
// embeds a BulkStore and translates rows, as by prefixing their kinds, does not translate these.
type BulkStore interface {
	Store

	// ReadRecords returns a page of the records of all kinds, including deleted keys, in no
	// particular order. Pass an empty cursor for the first page, and then each returned next, until
	// that is empty. The store bounds the size of a page. Deleting the rows of a page does not
	// invalidate its cursor.
	ReadRecords(ctx context.Context, cursor string) (page []StoredRecord, next string, err error)

	// ReadQueue is like ReadRecords for all messages and alarms, whether or not they are due.
	ReadQueue(ctx context.Context, cursor string) (page []Message, next string, err error)

	// WriteRows durably stores each row with exactly the given fields, and replaces a row that has
	// its kind and key, or its ID. It derives the ID of an alarm. No row occurs twice. After an
	// error, any of the rows may have been written.
	WriteRows(ctx context.Context, rows Rows) error

	// DeleteRows removes rows that ReadRecords and ReadQueue have returned, together with their
	// versions.
	DeleteRows(ctx context.Context, rows Rows) error
}

// Rows is a part of the contents of a [BulkStore].
type Rows struct {
	// Records lists the records of keys.
	Records []StoredRecord

	// Queue lists messages and alarms.
	Queue []Message
}

// A StoredRecord is a [Record] with everything else that a store keeps for its key.
type StoredRecord struct {
	// Kind and Key identify the record.
	Kind, Key string

	Record

	// Deleted is the time of the last write, if that was a Commit of an empty state. Operators
	// purge deleted keys by it. Otherwise, or if the store does not keep it, it is the zero time.
	Deleted time.Time

	// Document is the key's document in a [DocumentStore], or empty if it has none. WriteRows
	// enables documents when it first meets one.
	Document []byte
}
