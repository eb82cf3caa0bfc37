package dedup

import (
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

const (
	// sessionTTL is how long after its last write a client's receipts are kept.
	sessionTTL = 2 * time.Minute

	// maxReceiptBytes limits the receipts of a key. The overheads bound the encoded size of a
	// session without its receipts, and of a receipt without its result.
	maxReceiptBytes = 256 << 10
	sessionOverhead = 44
	receiptOverhead = 15
)

// A Meta is the decoded metadata of a key's record.
//
// A receipt commits with the state, and answers every later attempt of its call. It is dropped once
// the client has closed the call, and then the session's low-water mark refuses delayed attempts. A
// whole session is dropped when it is old, and then the expiry watermark refuses them. So clocks
// decide only when a call is refused, never whether it runs twice.
type Meta struct {
	// Alarm is the time in the key's alarm row.
	Alarm store.AlarmTime

	// Alarms holds the alarms that share the row.
	Alarms Alarms

	// Occurrences distinguishes the IDs of the key's alarms.
	Occurrences Occurrences

	// Document is the hash of the key's stored document.
	Document DocumentHash

	// Moved describes the key's further requests.
	Moved Moved

	// Imports is the mark of a key in memory mode.
	Imports Imports

	expired  int64 // the expiry watermark: the latest start of a call in a dropped session
	sessions []session
	requests []request
	latest   latestRequest
	rows     consumedRows
	unknown  map[uint64]cbor.RawMessage // the entries of later releases
}

// A session holds the receipts of one client. Times are in Unix microseconds.
type session struct {
	_        struct{} `cbor:",toarray"`
	Client   uint64
	LowWater uint64    // the client has closed all calls below it
	Began    int64     // the latest start of a call, by the client's clock
	Written  int64     // the time of the last receipt, by its host's clock
	Receipts []receipt // ascending
}

type receipt struct {
	_      struct{} `cbor:",toarray"`
	Seq    uint64
	Result []byte
}

// Lookup returns the result of inv if it has a receipt, and an error if it may have had one.
func (m *Meta) Lookup(inv *protocol.Invocation) (r protocol.Result, found bool, err error) {
	s := m.session(inv.Client)
	if s != nil {
		if i, ok := s.search(inv.Seq); ok {
			return s.Receipts[i].Result, true, nil
		}
	}
	closed := s != nil && inv.Seq < s.LowWater
	if closed || inv.Began <= m.expired {
		acceptedStart := binary.BigEndian.AppendUint64(nil, uint64(m.expired+1))
		return nil, false, &genserver.Error{Code: protocol.CodeOf(protocol.ErrExpired), Text: protocol.ErrExpired.Error(), Data: acceptedStart}
	}
	return nil, false, nil
}

// Add adds the receipt of inv, and drops those of the client's closed calls.
func (m *Meta) Add(inv *protocol.Invocation, r protocol.Result, now time.Time) {
	s := m.session(inv.Client)
	if s == nil {
		m.sessions = append(m.sessions, session{Client: inv.Client})
		s = &m.sessions[len(m.sessions)-1]
	}
	s.LowWater = max(s.LowWater, inv.LowWater)
	s.Began = max(s.Began, inv.Began)
	s.Written = now.UnixMicro()

	closed, _ := s.search(s.LowWater)
	clear(s.Receipts[:closed])
	s.Receipts = s.Receipts[closed:]

	if i, found := s.search(inv.Seq); !found {
		// A short result points into its transaction, which the receipt must not keep alive.
		s.Receipts = slices.Insert(s.Receipts, i, receipt{Seq: inv.Seq, Result: slices.Clone(r)})
	}
}

// DropResult reduces the receipt of a call to its tag, once the client has the result.
func (m *Meta) DropResult(client, seq uint64) {
	s := m.session(client)
	if s == nil {
		return
	}
	if i, found := s.search(seq); found && len(s.Receipts[i].Result) > 1 {
		s.Receipts[i].Result = []byte{s.Receipts[i].Result[0]}
	}
}

// DataExpiry returns the time from which [Meta.Trim] leaves no result that holds data. If there is none, it
// returns the time from which Trim leaves no request, or 0.
func (m *Meta) DataExpiry() (at store.AlarmTime) {
	for _, s := range m.sessions {
		if slices.ContainsFunc(s.Receipts, func(r receipt) bool { return holdsData(r.Result) }) {
			at = max(at, store.AlarmTimeOf(time.UnixMicro(s.Written).Add(sessionTTL)))
		}
	}
	if at != 0 && !slices.ContainsFunc(m.requests, func(r request) bool { return holdsData(r.Result) }) {
		return at
	}
	for _, r := range m.requests {
		at = max(at, r.Expires)
	}
	return max(at, m.Moved.Expires)
}

// MaxBareResult is the length of a result with one byte after its tag, such as a boolean or an empty struct.
const MaxBareResult = 2

func holdsData(result []byte) bool { return len(result) > MaxBareResult }

// Trim drops old sessions and requests, and then enforces maxReceiptBytes: first it drops the oldest results, and then
// the oldest sessions. Refusing calls instead would let one caller block the key.
//
// Dropping a session raises m.expired, so that a repetition of its calls is refused instead of running again.
func (m *Meta) Trim(now time.Time) {
	m.rows.trim(now) // forgets the old IDs of stored messages that have run in memory mode
	m.ExpireRequests(now)
	size := 0
	m.sessions = slices.DeleteFunc(m.sessions, func(s session) bool {
		// Also drop a session that lies sessionTTL in the future. A host with a wrong clock has written it, and it would
		// otherwise stay far too long.
		if now.Sub(time.UnixMicro(s.Written)).Abs() >= sessionTTL {
			m.expired = max(m.expired, s.Began)
			return true
		}
		size += s.size()
		return false
	})
	if size <= maxReceiptBytes {
		return
	}

	// Reduce the results to their first byte, the tag, starting with the oldest session.
	slices.SortFunc(m.sessions, func(a, b session) int { return cmp.Compare(a.Written, b.Written) })
	for _, s := range m.sessions {
		for i := 0; i < len(s.Receipts) && size > maxReceiptBytes; i++ {
			if r := &s.Receipts[i]; len(r.Result) > 1 {
				size -= len(r.Result) - 1
				r.Result = []byte{r.Result[0]} // the tag still tells whether the call committed
			}
		}
	}

	for size > maxReceiptBytes {
		oldest := &m.sessions[0]
		size -= oldest.size()
		m.expired = max(m.expired, oldest.Began)
		m.sessions = m.sessions[1:]
	}
}

func (m *Meta) session(client uint64) *session {
	for i := range m.sessions {
		if m.sessions[i].Client == client {
			return &m.sessions[i]
		}
	}
	return nil
}

func (s *session) search(seq uint64) (int, bool) {
	return slices.BinarySearchFunc(s.Receipts, seq, func(r receipt, seq uint64) int { return cmp.Compare(r.Seq, seq) })
}

func (s *session) size() int {
	size := sessionOverhead
	for _, r := range s.Receipts {
		size += receiptOverhead + len(r.Result)
	}
	return size
}
