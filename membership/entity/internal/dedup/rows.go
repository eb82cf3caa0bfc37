package dedup

import (
	"encoding/binary"
	"time"

	"github.com/zeebo/xxh3"
)

const (
	// rowsTTL is how long after the last one a key remembers its rows. It exceeds the longest time
	// between two claims of a row.
	rowsTTL = 2 * time.Hour

	// maxRows limits the rows of a key in memory mode, where copies of a deleted row may still arrive
	// from the queues of several hosts. A store refuses those itself, so maxImportedRows need only
	// cover the deliveries that were in flight.
	maxRows         = 32 << 10
	maxImportedRows = 1 << 10

	rowHashLen = 8
)

// consumedRows holds the stored messages that a key has consumed in memory mode, during a rollout
// that adds the store. Such a row is deleted only afterward, so it can be delivered again.
type consumedRows struct {
	_       struct{} `cbor:",toarray"`
	Written int64    // the time of the last one, in Unix microseconds
	Hashes  []byte   // of their IDs, oldest first
}

// HasRow reports whether the stored message with the given ID has taken effect in memory mode.
func (m *Meta) HasRow(id string) bool {
	if len(m.rows.Hashes) == 0 {
		return false
	}
	hash := xxh3.HashString(id)
	for rest := m.rows.Hashes; len(rest) >= rowHashLen; rest = rest[rowHashLen:] {
		if binary.BigEndian.Uint64(rest) == hash {
			return true
		}
	}
	return false
}

// AddRow records that a stored message has taken effect in memory mode.
func (m *Meta) AddRow(id string, now time.Time) {
	m.rows.Written = now.UnixMicro()
	m.rows.Hashes = binary.BigEndian.AppendUint64(m.rows.Hashes, xxh3.HashString(id))
	m.rows.keepLast(maxRows)
}

// TrimForStore drops the entries that a store does not need, which it would write with each commit.
func (m *Meta) TrimForStore() {
	m.rows.keepLast(maxImportedRows)
	m.Imports = Imports{}
}

func (r *consumedRows) keepLast(n int) {
	r.Hashes = r.Hashes[max(len(r.Hashes)-n*rowHashLen, 0):]
}

func (r *consumedRows) trim(now time.Time) {
	if len(r.Hashes) > 0 && now.Sub(time.UnixMicro(r.Written)).Abs() >= rowsTTL {
		*r = consumedRows{}
	}
}

func appendRows(b []byte, r *consumedRows) []byte {
	b = append(b, cborArray|2)
	b = appendInt(b, r.Written)
	b = appendHead(b, cborBytes, uint64(len(r.Hashes)))
	return append(b, r.Hashes...)
}
