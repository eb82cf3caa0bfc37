package dedup

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A key moves its requests to the table once it has this many, or results of this size. So a quiet key never
// needs the table, and a busy one writes it with few of its commits.
const (
	moveRequests = 16
	moveResults  = 4 << 10
)

// Moved describes the rows of a store.RequestTable that belong to one version of a key's record. It excludes
// the rows of later commits, and those that the restore of an older backup has left behind. The zero value has none.
type Moved struct {
	_           struct{}        `cbor:",toarray"`
	First, Last store.AlarmTime // the range of store.Request.Moved
	Expires     store.AlarmTime // the latest of all rows
}

// Any reports whether a row is still valid.
func (m Moved) Any(now time.Time) bool { return m.Expires.Time().After(now) }

// Has reports whether a row belongs to m, and has not expired.
func (m Moved) Has(row store.Request, now time.Time) bool {
	return m.First <= row.Moved && row.Moved <= m.Last && min(row.Expires, m.Expires).Time().After(now)
}

// Crowded reports whether m should move its requests.
func (m *Meta) Crowded() bool {
	size := 0
	for _, r := range m.requests {
		size += len(r.Result)
	}
	return len(m.requests) >= moveRequests || size >= moveResults
}

// MoveRequests removes the requests of m, and returns the rows that must commit with it.
func (m *Meta) MoveRequests(now time.Time) []store.Request {
	m.Moved.Last = max(m.Moved.Last+1, store.AlarmTimeOf(now))
	m.Moved.First = cmp.Or(m.Moved.First, m.Moved.Last)
	rows := make([]store.Request, len(m.requests))
	for i, r := range m.requests {
		rows[i] = store.Request{ID: r.ID, Moved: m.Moved.Last, Expires: r.Expires, Result: r.Result}
		m.Moved.Expires = max(m.Moved.Expires, r.Expires)
	}
	m.requests = nil
	return rows
}

// InlineRequests reverses [Meta.MoveRequests] for some of the rows for which Moved.Has holds. The caller clears
// Moved after the last of them. If the requests exceed the limits of a record, InlineRequests returns an error,
// and m must not be stored.
func (m *Meta) InlineRequests(rows []store.Request) error {
	var earlier []request
	for _, row := range rows {
		reused := slices.ContainsFunc(m.requests, func(r request) bool { return r.ID.Name == row.ID.Name })
		if !reused {
			earlier = append(earlier, request{ID: row.ID, Expires: min(row.Expires, m.Moved.Expires), Result: row.Result})
		}
	}
	m.requests = append(earlier, m.requests...) // the latest request stays last

	size := 0
	for _, r := range m.requests {
		size += max(len(r.Result)-1, 0)
	}
	if len(m.requests) > MaxRequests || size > maxRequestResults {
		return fmt.Errorf("its request IDs exceed the limit of %d, or their replies that of %d KiB", MaxRequests, maxRequestResults>>10)
	}
	return nil
}

// movedRequests is the form of the entry metaRequests for a key that has rows. Releases before store format 2
// expect an array, and so refuse the key. They would ignore a new entry, and run its requests again.
type movedRequests struct {
	Requests *[]request `cbor:"1,keyasint"`
	Moved    *Moved     `cbor:"2,keyasint"`
}

func appendMovedRequests(b []byte, requests []request, m Moved) []byte {
	b = appendRequests(append(b, cborMap|2, 1), requests)
	b = append(b, 2, cborArray|3)
	b = appendInt(b, int64(m.First))
	b = appendInt(b, int64(m.Last))
	return appendInt(b, int64(m.Expires))
}
