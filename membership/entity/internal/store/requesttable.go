package store

import (
	"bytes"
	"context"
	"slices"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// MaxRequestRows limits the rows of one call of a [RequestTable].
const MaxRequestRows = 500

// A RequestTable holds the request IDs that busy keys have moved out of their records. Only the stores of this
// module have one, and their commits add the rows of [AttachRequests] to it. It is safe for concurrent use.
type RequestTable interface {
	// Exists reports whether the database has the table, as of a recent check. It does not block.
	Exists() bool

	// Read returns the first rows that match q, in the order of their names. It observes every
	// earlier commit.
	Read(ctx context.Context, q RequestQuery) ([]Request, error)

	// Write adds rows with distinct names to a key, and replaces the rows that have those names.
	Write(ctx context.Context, kind, key string, rows []Request) error

	// Erase reduces the selected results to their first byte. It adds no row and changes no other
	// column, so it cannot undo a concurrent commit.
	Erase(ctx context.Context, kind, key string, e Erasure) error

	// Expire deletes up to [MaxRequestRows] rows on each shard that expire before the given time,
	// and counts them. It skips locked rows.
	Expire(ctx context.Context, before AlarmTime) (int, error)
}

// A Request is a row of a [RequestTable].
type Request struct {
	ID      protocol.RequestID
	Moved   AlarmTime // identifies the commit that has added the row; it grows within a key
	Expires AlarmTime
	Result  []byte
}

// A RequestQuery selects rows of one key.
type RequestQuery struct {
	Kind, Key string
	NameRange
	Limit int

	// MaxResult is the length at which each Result is cut.
	MaxResult int
}

// An Erasure selects results among the rows of one key.
type Erasure struct {
	NameRange
	LastMoved AlarmTime // spares the rows of later commits
	MaxResult int       // spares the results up to this length
}

// A NameRange is the names of requests from First to Last, inclusive, in the order of bytes. First is not empty.
type NameRange struct{ First, Last []byte }

// NamesAfter returns the names that follow one, or all names if that is empty.
func NamesAfter(name []byte) NameRange {
	return NameRange{First: append(slices.Clip(name), 0), Last: bytes.Repeat([]byte{0xff}, len(protocol.RequestID{}.Name))}
}

// RequestTableOf returns the table of one of this module's stores, or nil. It passes through a wrapper that embeds
// the store, whose keys may have rows from before it was wrapped.
func RequestTableOf(s any) RequestTable {
	if f, ok := s.(Forwarder); ok {
		if t := RequestTableOf(f.NativeStore()); t != nil {
			return interceptedRequests{t, f.AroundQueue}
		}
	}
	if t, ok := InnerTable(s).(interface{ Requests() RequestTable }); ok {
		return t.Requests()
	}
	return nil
}

type interceptedRequests struct {
	RequestTable
	around Interceptor
}

func (t interceptedRequests) Read(ctx context.Context, q RequestQuery) (rows []Request, err error) {
	return interceptRows(ctx, t.around, "ReadRequests", func(ctx context.Context) ([]Request, error) { return t.RequestTable.Read(ctx, q) })
}

func (t interceptedRequests) Write(ctx context.Context, kind, key string, rows []Request) error {
	return t.around(ctx, "WriteRequests", func(ctx context.Context) (int, error) {
		return 0, t.RequestTable.Write(ctx, kind, key, rows)
	})
}

func (t interceptedRequests) Erase(ctx context.Context, kind, key string, e Erasure) error {
	return t.around(ctx, "EraseRequests", func(ctx context.Context) (int, error) {
		return 0, t.RequestTable.Erase(ctx, kind, key, e)
	})
}

func (t interceptedRequests) Expire(ctx context.Context, before AlarmTime) (deleted int, err error) {
	return interceptValue(ctx, t.around, "ExpireRequests", func(ctx context.Context) (int, error) { return t.RequestTable.Expire(ctx, before) })
}
