package dedup

import (
	"fmt"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// Every commit of a key writes the requests in its record. These limits apply if it cannot move them to a table.
const (
	MaxRequests       = 2000
	maxRequestResults = 256 << 10
)

// A request is the result of a call with a request ID. Unlike a receipt, it answers the calls of any
// client, and it is never dropped before it expires.
type request struct {
	_       struct{} `cbor:",toarray"`
	ID      protocol.RequestID
	Expires store.AlarmTime
	Result  []byte
}

// A latestRequest holds the time of a key's last request, which no other follows. Releases before store format 2
// add requests without updating it, so it names its request.
type latestRequest struct {
	_       struct{} `cbor:",toarray"`
	Name    [16]byte
	Written store.AlarmTime
}

// LimitRequests applies a Kind.KeepRequests that may be shorter than the one under which the requests were added.
func (m *Meta) LimitRequests(keep time.Duration, now time.Time) {
	if m.Moved.Last != 0 {
		m.Moved.Expires = min(m.Moved.Expires, store.AlarmTimeOf(m.Moved.Last.Time().Add(keep)))
	}
	if len(m.requests) == 0 {
		return
	}
	written := now
	if m.requests[len(m.requests)-1].ID.Name == m.latest.Name {
		written = m.latest.Written.Time()
	}
	limit := store.AlarmTimeOf(written.Add(keep))
	for i := range m.requests {
		m.requests[i].Expires = min(m.requests[i].Expires, limit)
	}
}

// FindRequest returns the request in the record that has a name.
func (m *Meta) FindRequest(name [16]byte, now time.Time) (_ store.Request, found bool) {
	m.ExpireRequests(now)
	for _, r := range m.requests {
		if r.ID.Name == name {
			return store.Request{ID: r.ID, Expires: r.Expires, Result: r.Result}, true
		}
	}
	return store.Request{}, false
}

// CheckRoom returns an error unless the record can keep n more requests.
func (m *Meta) CheckRoom(n int) error {
	if len(m.requests)+n > MaxRequests {
		return fmt.Errorf("%w: the limit is %d within Kind.KeepRequests; see docs/entities/deduplicate-requests.md", protocol.ErrTooManyRequests, MaxRequests)
	}
	return nil
}

// AddRequest keeps the result of a request that the key does not have.
func (m *Meta) AddRequest(id *protocol.RequestID, r protocol.Result, now time.Time, keep time.Duration) {
	m.latest = latestRequest{Name: id.Name, Written: max(m.latest.Written, store.AlarmTimeOf(now))}

	// A short result points into its transaction, which the request must not keep alive.
	m.requests = append(m.requests, request{ID: *id, Expires: store.AlarmTimeOf(now.Add(keep)), Result: slices.Clone(r)})
}

// LimitResults follows [Meta.AddRequest] if the requests stay in the record. Dropping the largest result makes room
// for the new one, and spares the many small ones.
func (m *Meta) LimitResults() {
	size, largest := 0, &m.requests[0]
	for i := range m.requests {
		kept := &m.requests[i]
		size += max(len(kept.Result)-1, 0)
		if len(kept.Result) > len(largest.Result) {
			largest = kept
		}
	}
	if size > maxRequestResults {
		largest.Result = []byte{largest.Result[0]} // the tag still tells that the request committed
	}
}

// ExpireRequests drops the requests that have expired.
func (m *Meta) ExpireRequests(now time.Time) {
	m.requests = slices.DeleteFunc(m.requests, func(r request) bool { return !r.Expires.Time().After(now) })
	if !m.Moved.Any(now) {
		m.Moved = Moved{}
	}
}

func appendRequests(b []byte, requests []request) []byte {
	b = appendHead(b, cborArray, uint64(len(requests)))
	for i := range requests {
		r := &requests[i]
		b = append(b, cborArray|3, cborArray|2)
		b = appendBytes(b, r.ID.Name[:])
		b = appendBytes(b, r.ID.Content[:])
		b = appendInt(b, int64(r.Expires))
		b = appendBytes(b, r.Result)
	}
	return b
}
