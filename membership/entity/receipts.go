package entity

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/wire"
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

// The keys of Record.Meta, which is a CBOR map.
const (
	metaAlarm = 1 + iota
	metaHorizon
	metaSessions
)

// A meta is the decoded Record.Meta of a key.
//
// Its receipts make it safe to repeat a call. A receipt commits with the state, and answers
// every later attempt. It is dropped once the client has closed the call, and then the session's
// floor refuses delayed attempts. A whole session is dropped when it is old, and then the horizon
// refuses them. So clocks decide only when a call is refused, never whether it runs twice.
type meta struct {
	alarm    int64 // the time in the key's alarm row; see alarmTime
	horizon  int64 // the latest start of a call in a dropped session
	sessions []session
	unknown  map[uint64]cbor.RawMessage // the entries of later releases
}

// A session holds the receipts of one client. Times are in Unix microseconds.
type session struct {
	_        struct{} `cbor:",toarray"`
	Client   uint64
	Floor    uint64    // the client has closed all calls below it
	Began    int64     // the latest start of a call, by the client's clock
	Written  int64     // the time of the last receipt, by its host's clock
	Receipts []receipt // ascending
}

type receipt struct {
	_      struct{} `cbor:",toarray"`
	Seq    uint64
	Result []byte
}

func parseMeta(data []byte) (m meta, err error) {
	if len(data) == 0 {
		return m, nil
	}
	err = wire.Unmarshal(data, &m.unknown)
	for key, field := range map[uint64]any{metaAlarm: &m.alarm, metaHorizon: &m.horizon, metaSessions: &m.sessions} {
		if raw, ok := m.unknown[key]; ok && err == nil {
			err = wire.Unmarshal(raw, field)
			delete(m.unknown, key)
		}
	}
	if err != nil {
		return meta{}, fmt.Errorf("%w: invalid metadata: %v", ErrBadState, err)
	}
	return m, nil
}

// appendTo appends the encoding of m.
func (m *meta) appendTo(dst []byte) ([]byte, error) {
	b := m.appendKnown(dst)
	if len(m.unknown) == 0 {
		return b, nil
	}
	var all map[uint64]cbor.RawMessage
	if err := wire.Unmarshal(b[len(dst):], &all); err != nil {
		return nil, err
	}
	maps.Copy(all, m.unknown)
	return wire.AppendBody(dst, all, nil)
}

// The major types of CBOR.
const (
	cborUint     = 0 << 5
	cborNegative = 1 << 5
	cborBytes    = 2 << 5
	cborArray    = 4 << 5
	cborMap      = 5 << 5
)

// appendKnown appends a map of the nonzero fields. It avoids the reflective encoder, because each
// commit of an idle key runs on a new goroutine, whose stack that encoder grows several times.
func (m *meta) appendKnown(b []byte) []byte {
	size := 24
	for i := range m.sessions {
		size += m.sessions[i].size()
	}
	head := len(b)
	b = append(slices.Grow(b, size), cborMap) // each entry increments its length
	if m.alarm != 0 {
		b[head]++
		b = appendInt(append(b, metaAlarm), m.alarm)
	}
	if m.horizon != 0 {
		b[head]++
		b = appendInt(append(b, metaHorizon), m.horizon)
	}
	if len(m.sessions) > 0 {
		b[head]++
		b = appendHead(append(b, metaSessions), cborArray, uint64(len(m.sessions)))
	}
	for _, s := range m.sessions {
		b = appendHead(appendHead(append(b, cborArray|5), cborUint, s.Client), cborUint, s.Floor)
		b = appendHead(appendInt(appendInt(b, s.Began), s.Written), cborArray, uint64(len(s.Receipts)))
		for _, r := range s.Receipts {
			b = appendHead(append(b, cborArray|2), cborUint, r.Seq)
			b = append(appendHead(b, cborBytes, uint64(len(r.Result))), r.Result...)
		}
	}
	return b
}

func appendInt(b []byte, n int64) []byte {
	if n < 0 {
		return appendHead(b, cborNegative, uint64(^n))
	}
	return appendHead(b, cborUint, uint64(n))
}

func appendHead(b []byte, major byte, n uint64) []byte {
	switch {
	case n < 24:
		return append(b, major|byte(n))
	case n < 1<<8:
		return append(b, major|24, byte(n))
	case n < 1<<16:
		return binary.BigEndian.AppendUint16(append(b, major|25), uint16(n))
	case n < 1<<32:
		return binary.BigEndian.AppendUint32(append(b, major|26), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(b, major|27), n)
}

func (m *meta) session(client uint64) *session {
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

// lookup returns the result of inv if it has a receipt, and an error if it may have had one.
func (m *meta) lookup(inv *invocation) (r result, found bool, err error) {
	s := m.session(inv.Client)
	if s != nil {
		if i, ok := s.search(inv.Seq); ok {
			return s.Receipts[i].Result, true, nil
		}
	}
	if inv.Began <= m.horizon || s != nil && inv.Seq < s.Floor {
		later := binary.BigEndian.AppendUint64(nil, uint64(m.horizon+1))
		return nil, false, &genserver.Error{Code: codeOf(errExpired), Text: errExpired.Error(), Data: later}
	}
	return nil, false, nil
}

// record adds the receipt of inv, and drops those of the client's closed calls.
func (m *meta) record(inv *invocation, r result, now time.Time) {
	s := m.session(inv.Client)
	if s == nil {
		m.sessions = append(m.sessions, session{Client: inv.Client})
		s = &m.sessions[len(m.sessions)-1]
	}
	s.Floor, s.Began, s.Written = max(s.Floor, inv.Floor), max(s.Began, inv.Began), now.UnixMicro()
	closed, _ := s.search(s.Floor)
	clear(s.Receipts[:closed])
	s.Receipts = s.Receipts[closed:]
	if i, found := s.search(inv.Seq); !found {
		s.Receipts = slices.Insert(s.Receipts, i, receipt{Seq: inv.Seq, Result: slices.Clone(r)}) // r may keep its Tx alive
	}
}

// trim drops old sessions, and then enforces maxReceiptBytes: first it drops the oldest results,
// and then the oldest sessions. Refusing calls instead would let one caller block the key.
func (m *meta) trim(now time.Time) {
	size := 0
	m.sessions = slices.DeleteFunc(m.sessions, func(s session) bool {
		if now.Sub(time.UnixMicro(s.Written)).Abs() >= sessionTTL {
			m.horizon = max(m.horizon, s.Began)
			return true
		}
		size += s.size()
		return false
	})
	if size <= maxReceiptBytes {
		return
	}
	slices.SortFunc(m.sessions, func(a, b session) int { return cmp.Compare(a.Written, b.Written) })
	for _, s := range m.sessions {
		for i := 0; i < len(s.Receipts) && size > maxReceiptBytes; i++ {
			if r := &s.Receipts[i]; len(r.Result) > 1 {
				size -= len(r.Result) - 1
				r.Result = []byte{r.Result[0]}
			}
		}
	}
	for ; size > maxReceiptBytes; m.sessions = m.sessions[1:] {
		size -= m.sessions[0].size()
		m.horizon = max(m.horizon, m.sessions[0].Began)
	}
}

func (s *session) size() int {
	size := sessionOverhead
	for _, r := range s.Receipts {
		size += receiptOverhead + len(r.Result)
	}
	return size
}
