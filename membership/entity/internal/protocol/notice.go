package protocol

import "slices"

// A Notice tells a host about the queue in its store, sooner than a poll would, or about holds that the
// store does not show. It may be lost.
type Notice struct {
	Store    string        `cbor:"1,keyasint"`           // the ID of the sender's store
	Messages []SentMessage `cbor:"2,keyasint,omitempty"` // just committed, and not yet due
	Wake     bool          `cbor:"3,keyasint,omitempty"` // a row is due, or its transaction is about to commit
	Culprit  bool          `cbor:"4,keyasint,omitempty"` // a row has been parked because of its crashes
	Held     [][]byte      `cbor:"5,keyasint,omitempty"` // keys at which the sender may still run a message without a row
}

// A SentMessage is a copy of a row for the receiver's kind.
type SentMessage struct {
	ID     string `cbor:"1,keyasint"`
	Key    []byte `cbor:"2,keyasint"`
	Method string `cbor:"3,keyasint"`
	Body   []byte `cbor:"4,keyasint"`
}

// Size returns an upper bound of the size of the encoded message.
func (m SentMessage) Size() int {
	const overhead = 24
	return len(m.ID) + len(m.Key) + len(m.Method) + len(m.Body) + overhead
}

// Split divides n into notices that fit into the body of a request, unless a single message does not.
func (n Notice) Split() (parts []Notice) {
	const maxKeys = min(MaxMessages, MaxStateSize/(2*MaxKeyLen))
	for keys := range slices.Chunk(n.Held, maxKeys) {
		parts = append(parts, Notice{Store: n.Store, Held: keys})
	}
	n.Held = nil

	size, count := 0, 0
	for _, m := range n.Messages {
		if count == MaxMessages || count > 0 && size+m.Size() > MaxStateSize {
			parts = append(parts, Notice{Store: n.Store, Messages: n.Messages[:count]})
			n.Messages = n.Messages[count:]
			size, count = 0, 0
		}
		size += m.Size()
		count++
	}
	if len(n.Messages) > 0 || n.Wake || n.Culprit {
		parts = append(parts, n)
	}
	return parts
}
