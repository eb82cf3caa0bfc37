package disk

// This file has a replica's side of listings and exports.
//
// In an export, one replica of each range of keys sends the records. The others send only their hashes, which confirm
// them.

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/membership/replicated/internal/record"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/views"
)

// A ListRequest asks for the keys in a range of storage keys that have values.
type ListRequest struct {
	From, To []byte

	// Senders asks for records too. The first of these replicas that holds a key sends its record.
	Senders []views.Replica `cbor:",omitempty"`

	// Bytes ends the page with the record that makes its records reach this size. 0 stands for a whole page.
	Bytes int `cbor:",omitempty"`
}

// A ListReply is a page of the keys that a [ListRequest] asks for.
type ListReply struct {
	Keys    [][]byte // storage keys, in order
	Hashes  []uint64 // of their records, or 0 for one with a value that may have expired
	Lapsed  []bool   // whether all values of each have expired
	Records [][]byte `cbor:",omitempty"` // nil for a key with another sender; a reply may omit all
	Next    []byte   // where the rest of the range starts
}

// List returns the first page of the keys that q asks for.
func (d *Disk) List(at views.Fence, q ListRequest) (reply ListReply, err error) {
	now := d.now()
	keys := make([]byte, 0, 32*PageKeys) // one buffer for many keys
	reply.Keys, reply.Hashes, reply.Lapsed = make([][]byte, 0, PageKeys), make([]uint64, 0, PageKeys), make([]bool, 0, PageKeys)

	v := d.newest() // the walk fails unless that is the view of the fence

	// A span is a range of keys that have the same replicas. span contains the current key, and sends reports whether
	// this replica is the one that sends its records.
	span, sends := new(views.Span), false

	sent := 0 // the bytes of the records in the reply
	next, err := d.walkRecords(at, string(q.From), string(q.To), func(e entry, s record.Summary) bool {
		if q.Bytes > 0 && sent >= q.Bytes {
			return false
		}

		// A record of tombstones is an absent key.
		if s.Values == 0 {
			return true
		}

		// The hash 0 tells the caller to read the key, because only the clocks of a quorum can decide an expiry.
		if s.FirstDeadline <= now {
			e.hash = 0
		}

		keys = append(keys, e.stored...)
		reply.Keys, reply.Hashes = append(reply.Keys, keys[len(keys)-len(e.stored):]), append(reply.Hashes, e.hash)
		reply.Lapsed = append(reply.Lapsed, s.LastDeadline <= now)

		// A listing without senders wants only the keys.
		if len(q.Senders) == 0 {
			return true
		}

		// The keys arrive in order, so the span changes only when a key lies beyond its end.
		if position := views.PositionOf(e.stored); position >= span.To {
			span = v.SpanAt(position)
			sends = span.FirstOf(q.Senders).Disk == at.Disk
		}

		// Records has an element for each key, which is nil if the record is not sent.
		if !sends || e.hash == 0 {
			e.data = nil
		}
		reply.Records = append(reply.Records, bytes.Clone(e.data))
		sent += len(e.data)
		return true
	})
	reply.Next = []byte(next)
	return reply, err
}

// Complete gives a reply that has arrived an element of Records for each key. It fails if the reply is invalid.
func (r *ListReply) Complete() error {
	if len(r.Records) == 0 {
		r.Records = make([][]byte, len(r.Keys))
	}
	if n := len(r.Keys); len(r.Hashes) != n || len(r.Lapsed) != n || len(r.Records) != n {
		return errors.New("invalid reply")
	}
	return nil
}

// Between returns the part of a complete reply from one storage key up to another.
func (r ListReply) Between(from, to string) ListReply {
	index := func(bound string) int {
		i, _ := slices.BinarySearchFunc(r.Keys, bound, func(key []byte, bound string) int { return strings.Compare(string(key), bound) })
		return i
	}
	return r.Slice(index(from), index(to))
}

// Slice returns the part of a complete reply from the key with the index i up to j.
func (r *ListReply) Slice(i, j int) ListReply {
	return ListReply{Keys: r.Keys[i:j], Hashes: r.Hashes[i:j], Lapsed: r.Lapsed[i:j], Records: r.Records[i:j]}
}
