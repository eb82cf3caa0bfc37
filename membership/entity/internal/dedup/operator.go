package dedup

import (
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// This file holds the changes that an operator makes to a Meta.

// EraseRequestReplies reduces each result of a request that holds data to its tag, which still keeps the request
// from running again.
func (m *Meta) EraseRequestReplies() {
	for i := range m.requests {
		if r := &m.requests[i]; holdsData(r.Result) {
			r.Result = tagOf(r.Result)
		}
	}
}

// EraseReplies is like EraseRequestReplies for all results, including the receipts of calls.
func (m *Meta) EraseReplies() {
	for i := range m.requests {
		m.requests[i].Result = tagOf(m.requests[i].Result)
	}
	for _, s := range m.sessions {
		for i := range s.Receipts {
			s.Receipts[i].Result = tagOf(s.Receipts[i].Result)
		}
	}
}

func tagOf(result []byte) []byte { return slices.Clone(result[:min(len(result), 1)]) }

// ForExport returns the part of m that identifies work: the occurrences of alarms, and the current requests in the record.
func (m *Meta) ForExport(now time.Time) Meta {
	exported := Meta{Occurrences: m.Occurrences, requests: slices.Clone(m.requests), latest: m.latest}
	exported.ExpireRequests(now)
	return exported
}

// ExportRows returns encodings like that of [Meta.ForExport] for rows of the table, each of about limit bytes at most.
// A result that fits in none is reduced to its tag.
func ExportRows(rows []store.Request, limit int) (parts []string) {
	const overhead = 48 // of a request without its result
	var part Meta
	size := 0
	for _, row := range rows {
		if overhead+len(row.Result) > limit {
			row.Result = tagOf(row.Result)
		}
		if size > 0 && size+overhead+len(row.Result) > limit {
			parts = append(parts, part.Pack())
			part, size = Meta{}, 0
		}
		part.requests = append(part.requests, request{ID: row.ID, Expires: row.Expires, Result: row.Result})
		size += overhead + len(row.Result)
	}
	if size > 0 {
		parts = append(parts, part.Pack())
	}
	return parts
}

// HasRequests reports whether m has any request ID in the record.
func (m *Meta) HasRequests() bool { return len(m.requests) > 0 }

// RestoreRequests adds the requests of an export that m lacks.
func (m *Meta) RestoreRequests(exported *Meta) {
	if len(m.requests) == 0 {
		m.latest = exported.latest
	}
	known := make(map[[16]byte]bool)
	for _, r := range m.requests {
		known[r.ID.Name] = true
	}
	for _, r := range exported.requests {
		if !known[r.ID.Name] {
			known[r.ID.Name] = true
			m.requests = append(m.requests, r)
		}
	}
}
