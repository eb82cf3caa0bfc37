package dedup

import (
	"math"
	"slices"
	"time"
)

// This file holds the operations on the Meta of a key in memory mode, where it moves with the state.
// Package keys keeps it encoded, and the empty string encodes the zero Meta.

// TombstoneTTL is how long after its last call a key without a state keeps its receipts. After that,
// [Meta.Begin] refuses their calls. The margin allows for the clocks of different hosts.
const TombstoneTTL = sessionTTL + time.Minute

// Unpack decodes the result of [Meta.Pack]. An invalid Meta may have held any receipt, so it is
// replaced by one that refuses all earlier calls.
func Unpack(packed string, now time.Time) Meta {
	m, err := ParseMeta([]byte(packed))
	if err != nil {
		return Lost(now)
	}
	return m
}

// Pack returns the encoding of m, which is empty if m is zero.
func (m *Meta) Pack() string {
	data, _ := m.Encode() // the unknown entries were valid when they were parsed
	if len(data) <= 1 {
		return ""
	}
	return string(data)
}

// Lost returns the Meta of a key whose receipts were lost before now.
func Lost(now time.Time) Meta { return Meta{expired: now.UnixMicro()} }

// Begin prepares m for its first receipt. The key may have had others that were freed with its
// tombstone before now, so m refuses the calls that are old enough for that.
func (m *Meta) Begin(now time.Time) {
	if m.expired == 0 {
		m.expired = now.Add(-sessionTTL).UnixMicro()
	}
}

// Retention returns how long after its last call a key without a state must keep m. It is 0 if m
// recognizes no call or message.
func (m *Meta) Retention() time.Duration {
	switch {
	case len(m.Imports.Messages) > 0: // an import can be repeated at any time
		return math.MaxInt64
	case len(m.rows.Hashes) > 0:
		return rowsTTL
	case len(m.sessions) > 0:
		return TombstoneTTL
	}
	return 0
}

// DropReceipts reduces m to a few bytes. It then refuses the calls that it recognized.
func (m *Meta) DropReceipts() {
	for _, s := range m.sessions {
		m.expired = max(m.expired, s.Began)
	}
	m.sessions = nil
	m.rows.keepLast(8)
	m.Imports.summarize()
}

// MergeReceipts adds the receipts of other, which belongs to a second state of the same key.
func (m *Meta) MergeReceipts(other Meta) {
	m.Imports.merge(other.Imports)
	m.expired = max(m.expired, other.expired)
	m.rows.Written = max(m.rows.Written, other.rows.Written)
	m.rows.Hashes = slices.Concat(other.rows.Hashes, m.rows.Hashes)
	m.rows.keepLast(maxRows)
	for _, theirs := range other.sessions {
		s := m.session(theirs.Client)
		if s == nil {
			m.sessions = append(m.sessions, theirs)
			continue
		}
		s.LowWater = max(s.LowWater, theirs.LowWater)
		s.Began = max(s.Began, theirs.Began)
		s.Written = max(s.Written, theirs.Written)
		for _, r := range theirs.Receipts {
			if i, found := s.search(r.Seq); !found {
				s.Receipts = slices.Insert(s.Receipts, i, r)
			}
		}
	}
}
