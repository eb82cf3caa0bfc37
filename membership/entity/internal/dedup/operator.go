package dedup

import (
	"slices"
	"time"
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

// ForExport returns the part of m that identifies work: the occurrences of alarms, and the current requests.
func (m *Meta) ForExport(now time.Time) Meta {
	exported := Meta{Occurrences: m.Occurrences, requests: slices.Clone(m.requests), latest: m.latest}
	exported.expireRequests(now)
	return exported
}

// HasRequests reports whether m has any request ID.
func (m *Meta) HasRequests() bool { return len(m.requests) > 0 }

// RestoreRequests adds the requests of an export that m lacks.
func (m *Meta) RestoreRequests(exported *Meta) {
	known := make(map[[16]byte]bool)
	for _, r := range m.requests {
		known[r.ID.Name] = true
	}
	for _, r := range exported.requests {
		if !known[r.ID.Name] {
			m.requests = append(m.requests, r)
		}
	}
	if len(known) == 0 {
		m.latest = exported.latest
	}
}
